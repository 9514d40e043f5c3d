package nodecmd

import "testing"

func TestIsManaged(t *testing.T) {
	for _, test := range []struct {
		name        string
		pid, parent int
		env         map[string]string
		want        bool
	}{
		{"a shell", 10, 9, nil, false},
		{"a shell of a desktop that systemd started", 10, 9, map[string]string{"INVOCATION_ID": "a", "SYSTEMD_EXEC_PID": "7"}, false},
		{"a service of the system", 10, 1, map[string]string{"INVOCATION_ID": "a"}, true},
		{"a service of a user", 10, 7, map[string]string{"INVOCATION_ID": "a", "SYSTEMD_EXEC_PID": "10"}, true},
		{"a service that reports", 10, 9, map[string]string{"NOTIFY_SOCKET": "/run/n"}, true},
		{"a pod", 10, 9, map[string]string{"KUBERNETES_SERVICE_HOST": "10.0.0.1"}, true},
		{"a container", 1, 0, nil, true},
		{"a process whose shell is gone", 10, 1, nil, false},
	} {
		if got := isManaged(test.pid, test.parent, func(name string) string { return test.env[name] }); got != test.want {
			t.Errorf("%s: %v", test.name, got)
		}
	}
}

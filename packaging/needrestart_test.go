package packaging

import (
	"testing"

	"grapevine/internal/testing/testutil"
)

func TestNeedrestartIgnoresOnlyOurProgram(t *testing.T) {
	testutil.Tool(t, "perl")
	testutil.UsesSources(t)
	const printIgnored = `
		our %nrconf = (blacklist => [qr(^/usr/bin/sudo$)]);
		do "./needrestart.conf" or die $@;
		for my $program (@ARGV) { print "$program " if grep { $program =~ $_ } @{$nrconf{blacklist}} }`
	got := run(t, ".", "perl", "-e", printIgnored, "/usr/bin/grapevine", "/usr/local/bin/grapevine", "/usr/bin/sudo", "/usr/bin/grapevine2", "/usr/sbin/nginx")
	if want := "/usr/bin/grapevine /usr/local/bin/grapevine /usr/bin/sudo "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

# What the script boot and its parts share. They run in the directory $work.
set -eEuo pipefail
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
repo=$(realpath "$here/../..")
cd "${work:?use make try-containers}"
. "$here/../guest/steps.sh"

host_ip=192.0.2.1
guest_ip=192.0.2.2
export DOCKER_HOST=tcp://$guest_ip:2375 KUBECONFIG=$work/kubeconfig
patience=900

# Each script defines diagnose.
trap '{ echo "FAILED in line $LINENO ${BASH_LINENO[*]}: $BASH_COMMAND"; tail -n 30 said; diagnose; } >&2 || true' ERR
trap 'kill $(jobs -pr) 2>/dev/null || true' EXIT

in_guest() ( # SCRIPT
	exec 3<>"/dev/tcp/$guest_ip/2000"
	printf 'bash -eo pipefail -c %q </dev/null; echo "exit code $?"; exit\n' "$1" >&3
	awk '/^exit code / { ok = $3 == 0; exit } { print } END { exit !ok }' <&3
)

serves() { # PORT...
	local port
	for port in "$@"; do
		curl -fsS -m 120 "http://$guest_ip:$port/shop/" || return
	done
}

# under_traffic runs a command while clients use the ports, and fails unless each request ends with 200 or with one of $tolerated.
under_traffic() { # 'PORT...' COMMAND...
	local clients
	eventually serves $1
	rm -f started
	"$here/traffic" --tolerate "${tolerated:-}" "$guest_ip" $1 &
	clients=$!
	eventually test -e started
	"${@:2}"
	kill $clients
	wait $clients
}

# Functions for scenarios, which run with set -e. The file "said" has the output of the last command.

step() { echo "${SECONDS}s: $*"; }
said() { grep -q -- "$1" said; }

exits() { # CODE COMMAND...
	local code=0
	"${@:2}" >said 2>&1 || code=$?
	[ $code = "$1" ]
}

# eventually repeats a command until it succeeds, for at most $patience seconds.
eventually() {
	local end=$((SECONDS + ${patience:-120}))
	until "$@" >said 2>&1; do
		[ $SECONDS -lt $end ]
		sleep 1
	done
}

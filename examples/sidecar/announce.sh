#!/bin/sh
# Announces a service while this script runs. The service needs no changes. SIGTERM drains it first.
# Needs curl.
#
#   announce.sh warehouse.json        AGENT_SOCKET (/run/grapevine/agent.sock), DRAIN (5s, and longer for writes and downloads)
#
# The file is the body of POST /v1/announce. Give it an instanceId, so that it is the same instance after a restart of
# the agent.
set -u
instance=$1
socket=${AGENT_SOCKET:-/run/grapevine/agent.sock}
events=$(mktemp)
curl=
accepted=

# lease is the lease of the newest connection, which the agent names in its first line.
lease() {
	sed -n 's/.*"event":"accepted".*"lease":"\([^"]*\)".*/\1/p' "$events" | tail -n 1
}

# is_final says whether the last response rules out another attempt. What was allowed once may be allowed again.
is_final() {
	if grep -qE '"event":"(superseded|withdrawn)"' "$events"; then
		! grep -q '"retry":true' "$events"
	else
		[ -z "$accepted" ] && grep -q '"status":4' "$events" && ! grep -q '"status":429' "$events"
	fi
}

stop() {
	trap - TERM INT
	# The agent may have accepted the instance just now. Wait up to 5 s for its lease.
	tries=50
	while [ -z "$(lease)" ] && [ $((tries -= 1)) -ge 0 ] && kill -0 "$curl" 2>/dev/null; do
		sleep 0.1
	done
	if [ -n "$(lease)" ]; then
		curl -sS -X POST --unix-socket "$socket" "http://agent/v1/announce/$(lease)/drain${DRAIN:+?timeout=$DRAIN}"
	fi
	kill "$curl" 2>/dev/null # closing the connection withdraws the instance
	rm -f "$events"
	exit 0
}
trap stop TERM INT

while :; do
	: >"$events"
	# A live agent sends something every 10 s.
	curl -sS -N --unix-socket "$socket" --speed-limit 1 --speed-time 30 --data-binary "@$instance" -o "$events" \
		http://agent/v1/announce &
	curl=$!
	wait "$curl"
	[ -z "$(lease)" ] || accepted=yes
	if is_final; then
		cat "$events" >&2 # retrying would not help
		rm -f "$events"
		exit 1
	fi
	grep -E '"event":"withdrawn"|"status":4' "$events" >&2
	sleep 1 &
	wait $!
done

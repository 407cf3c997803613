#!/usr/bin/env bash
# No bad primary stalls a writer for a second.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/twins.sh"

# `stall NAME COMMAND` runs a command beside a writer, each of whose writes needs the group.
cat > writer.py <<'END'
import os, sys, time
file, longest = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND), 0
while not os.path.exists("enough"):
    began = time.monotonic()
    os.write(file, b"x"); os.utime(file); os.fsync(file)
    longest = max(longest, time.monotonic() - began); time.sleep(.005)
print(round(longest * 1000))
END
stall() {
    healthy; rm -f enough; python3 writer.py "$M/f" >> "$1.ms" & local writer=$!
    sleep .7; $1; touch enough; wait $writer
}
replaced() { [ "$(primary)" != "$1" ]; }
silent() { P=$(primary); local pid; pid=$(pid "$P"); kill -STOP "$pid"; sleep 1.5; replaced "$P"; kill -CONT "$pid"; sleep .5; }
slow() {
    P=$(primary); local pid; pid=$(pid "$P")
    for _ in {1..15}; do kill -STOP "$pid"; sleep .09; kill -CONT "$pid"; sleep .01; done
    replaced "$P"
}
equivocating() {
    until P=$(primary); twin "$P"; PATIENCE=5 raised META_BANNED; do kill $TWIN; done
    sleep .5; kill $TWIN; stop "$P"
    dfs meta replace "$D" "$P" "127.0.0.1:$(port)" > /dev/null; rm -rf "$D/replaced"; start "$P"; healthy
}
for kind in silent slow equivocating; do
    for _ in $(seq "${RUNS:-20}"); do stall $kind; done
    # shellcheck disable=SC2046 # Split into words on purpose.
    echo "$kind primary, longest stall of each run in ms:" $(sort -n $kind.ms)
done
[ "$(sort -n ./*.ms | tail -1)" -lt 1000 ]

#!/usr/bin/env bash
# Measures synced creates. The arguments label the result.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

echo -n "$*: "
python3 - "$(mktemp -dp "$M")" <<'END'
import os, sys, time
os.chdir(sys.argv[1]); took, began = [], time.monotonic()
for n in range(1500):
    start = time.monotonic()
    file = os.open(str(n), os.O_CREAT | os.O_WRONLY); os.write(file, b"x" * 4096); os.fsync(file); os.close(file)
    took.append(time.monotonic() - start)
print(f"{len(took) / (time.monotonic() - began):.0f} files a second, p99 {sorted(took)[len(took) * 99 // 100] * 1000:.1f} ms")
END

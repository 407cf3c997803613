#!/usr/bin/env bash
# Waits until every thread of the process `$1` has a tracer.
set -euo pipefail

while grep -qs '^TracerPid:.0$' "/proc/$1/task"/*/status; do sleep 0.05; done

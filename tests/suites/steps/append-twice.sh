#!/bin/sh
# Appends to `$1`, makes the file `$2`, and appends again once the file `$3` exists.

exec 3>>"$1"
echo more >&3
: >"$2"
while [ ! -e "$3" ]; do sleep 0.01; done
echo evil >&3

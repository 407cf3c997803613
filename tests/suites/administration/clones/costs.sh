#!/usr/bin/env bash
# Measures clones and compares many with their model.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/clone-sizes.sh"
. "$SCRIPTS/lib/clone-model.sh"

head -c 5G /dev/zero | tr '\0' x | dd of=one/v/large bs=1M iflag=fullblock conv=fsync status=none; sleep 5; before=$(used)
timed() { for n in $(seq 9); do
    echo "$n" | dd of=one/v/large conv=notrunc,fsync status=none; began=$(date +%s%N); "$@" one/v/large "one/v/$1$n" > /dev/null
    echo $((($(date +%s%N) - began) / 1000000)); is "$(shared "one/v/$1$n")" $((5 << 30))
done | sort -n | paste -sd' '; }
echo "ms for dfs clone of 5 GiB: $(timed dfs clone)"; echo "for cp: $(timed cp)"; sleep 2; echo "MiB more: $(($(used) - before))"
for name in large dfs9 large dfs9; do anew dd if=v/$name of=/dev/null bs=1M count=1024 2>&1 | sed -n "\$s/^/$name: /p"; done
rm one/v/*; PATIENCE=120 soon below 50
for seed in $(seq 10); do model "$seed" 200 model one/v two/v; done

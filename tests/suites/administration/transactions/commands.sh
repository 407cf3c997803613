#!/usr/bin/env bash
# A command changes everything or nothing.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

# The same changes in a transaction and in a local directory.
mkdir two model "$M/d"; dfs mount two
begin='mkdir -p sub/deep gone/x same; echo a > a; echo b > b; echo k > keep; echo x > gone/x/y; echo s > sub/deep/s
    echo o > same/old; echo f > was-file; mkdir was-directory; ln -s a link; setfattr -n user.old -v 1 a b'
change='echo more >> a; mv b c; rm -r gone same was-file link; mkdir same was-file; echo n > same/new; mv sub moved
    rmdir was-directory; echo w > was-directory; ln -s c link; chmod 600 keep; chown 7:8 a; setfattr -x user.old a
    setfattr -n user.new -v 2 keep; seq 500000 > "odd, name:"; touch -d 2001-01-01 dated; mkdir -m 500 closed; : > empty
    setfacl -m u:9:r dated; chown -h 5:6 link'
for top in model $M/d; do (cd "$top"; sh -ec "$begin"); done
(cd model; sh -ec "$change")
listing() { (cd "$1"; find . -printf '%p %y %m %U %G %l\n' | sort; getfattr -hRd . | sort; getfacl dated; stat -c %Y dated); }
before=$(ls -R two/d)
code=0; dfs txn run "$M/d" -- sh -ec "$change; exit 7" 2> /dev/null || code=$?
is $code 7; is "$(ls -R two/d)" "$before"
dfs txn run "$M/d" --label everything -- sh -ec "$change; test -e $L/two/d/b; test ! -e $M/d/b"
diff -r --no-dereference model two/d; diff <(listing model) <(listing two/d)
is "$(dfs audit search -o json | grep -c everything)" 1
fails 'hard links' dfs txn run "$M/d" -- sh -c 'echo 1 > new; ln new twin'
fails 'pipes' dfs txn run "$M/d" -- sh -c 'echo 1 > new; mkfifo pipe'
# shellcheck disable=SC2016 # The inner shell expands it.
fails '1000 changes' dfs txn run "$M/d" -- sh -c 'touch new $(seq 1000)'
fails 'cannot run' dfs txn run "$M/d" -- no-such-program
fails 'not on a mount' dfs txn run model -- true
test ! -e two/d/new

mkdir -p "$M/m"/{open,closed}; cd "$M/m"; for name in a b linked open/in closed/in; do echo $name > $name; done; ln linked ../twin
for name in a open/in closed; do dfs acl set $name role:engineer=all; done
inodes() { stat -c %i "$@" | xargs; }; list() { getfattr -n user.dfs.access --only-values "$1"; }
before=$(inodes a b linked open/in); closed=$(list a)
dfs txn run . -- sh -ec 'mv a t; mv b a; mv t b; mv linked t; mkdir linked; mv t linked/f; chmod 600 linked/f; mv open moved'
is "$(inodes b a linked/f moved/in)" "$before"
# shellcheck disable=SC2011 # These names are plain.
is "$(stat -c %h.%a ../twin) $(ls -A | xargs)" '2.600 a b closed linked moved'
dfs txn run . -- sh -ec 'mv b c; echo more >> c; echo new > b'
is "$(list c) $(list moved/in) $(xargs < c)" "$closed $closed a more"
fails 'lose its access list' dfs txn run . -- mv closed other
ln c ../second; fails 'lose its access list' dfs txn run . -- sh -ec 'mv c d; echo more >> d'; rm ../second
for change in 'cat f; echo more >> f' 'touch f'; do fails 'lose its hard links' dfs txn run . -- sh -ec "mv linked/f f; $change"; done
dfs txn run . -- sh -ec 'rm -r c closed; echo new > unrelated'; cd "$L"

mkdir "$M/c"; echo 0 > "$M/c/n"
# shellcheck disable=SC2016 # The inner shell expands it.
add() { for _ in 1 2 3; do dfs txn run "$1/c" -- sh -c 'echo $(($(cat n) + 1)) > n'; done; }
add "$M" & first=$!; add two & second=$!; add "$M"; wait $first; wait $second
is "$(cat two/c/n)" 9
# A plain write meanwhile makes it run again, with the same input.
once="test -e $L/once || { touch $L/once; echo 20 > $L/two/c/n; }"
echo input > input; dfs txn run "$M/c" -- sh -c "cat n - > copy; $once" < input
is "$(xargs < two/c/copy)" '20 input'; rm once
echo piped | fails 'cannot read its input again' dfs txn run "$M/c" -- sh -c "cat > copy; $once"
is "$(xargs < two/c/copy)" '20 input'
# A dead client blocks nobody.
dfs txn run --lock --label sleeper "$M/c" -- sh -c "echo half > n; echo \$\$ > $L/pid; exec sleep 60" & sleeper=$!
soon says 'sleeper.*/c' dfs txn list; soon test -s pid
kill -9 $sleeper "$(cat pid)"
# shellcheck disable=SC2016 # The inner shell expands it.
dfs txn run --lock "$M/c" -- sh -c 'echo $(($(cat n) + 1)) > n'
is "$(cat two/c/n)" 21

#!/usr/bin/env bash
# A team's directory has a default list, which replaces the umask. Prints what `$1` has afterwards.
# `$2` is the same directory for the member of the team, whom the other arguments become.
set -eu

mkdir "$1"; chown 1501:2000 "$1"; chmod 2770 "$1"
setfacl -m d:u:1600:r-x,d:g::rwx "$1"
"${@:3}" sh -ec "cd $2; umask 077; mkdir d e; touch f d/g; mkfifo p; install -m 640 f i; setfacl -m u:1601:rw f
    setfacl -k e; touch e/plain; cp -a d copy; getfacl -n f"
cd "$1"; find . -printf '%p %y %m %U %G\n' | sort; find . | sort | xargs getfacl -n

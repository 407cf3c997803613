#!/usr/bin/env bash
# Users come from a spreadsheet's file, and lists of them come in pages.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

dfs group add staff > /dev/null
{
    printf '\xef\xbb\xbfName;Roles;Groups\r\n'
    seq -f 'u%g;analyst;' 2500 | sed 's/$/\r/'
    printf '"ann";engineer;staff\r\nno name;;\r\nbea;nothing;\r\n'
} > users.csv
fails 'line 2503' dfs user import users.csv
is "$(dfs user import users.csv -o json 2> /dev/null | jq -c '[.added, .unchanged, [.problems[].line]]')" '[0,2501,[2503,2504]]'
echo '{"name": "cy", "uid": 7000, "disabled": true}' | dfs user import - > /dev/null
says 7000 dfs user show cy

names() { dfs user list -o json "$@" | jq -r '.[].name'; }
is "$(names | sort -u | wc -l)" 2502
is "$(names --search U250 | sort | xargs)" 'u250 u2500'
is "$(names --role engineer)" ann
is "$(names --group staff)" ann
after=()
: > paged
while names --limit 900 "${after[@]}" >> paged 2> note; grep -q -- --after note; do
    read -ra after < <(grep -o -- '--after [0-9]*' note)
done
is "$(sort paged | md5sum)" "$(names | sort | md5sum)"
is "$(dfs role show analyst --members 5 -o json | jq -c '[(.members | length), .has_more_members]')" '[5,true]'

# Numbers that are chosen at the same time differ.
for number in {1..6}; do
    dfs user add "racer$number" & dfs service add "robot$number" & dfs group add "team$number" &
done > /dev/null
wait
is "$({ dfs user list --search racer -o json; dfs service list -o json; } | jq '.[].uid' | sort -u | wc -l)" 12
is "$(dfs group list -o json | jq '.[].gid' | sort -u | wc -l)" 7
fails 'never used again' dfs user add racer1

# A row without a uid does not take the one that a later row asks for.
next=$(($(dfs user add last > /dev/null; dfs user show last -o json | jq .uid) + 1))
{ printf 'name,uid\nfirst,\n'; seq 8001 8300 | sed 's/.*/n&,&/'; echo "second,$next"; } | dfs user import - > /dev/null
is "$(dfs user show second -o json | jq .uid)" "$next"

# A uid may be shared, but not without a warning.
dfs user remove second > /dev/null
says 'heir owns all files and buckets of second' dfs user add heir --uid "$next"
says 'first owns all files and buckets of cy' dfs user set first --uid 7000
is "$(dfs user add alone --uid 7001 2>&1 > /dev/null)" ''

# A gid is the uid by default, but that puts nobody into another's group unnoticed.
dfs group add lab --gid 7100 > /dev/null; dfs group add own --gid 7101 > /dev/null; dfs group add crew --gid 7102 > /dev/null
printf 'name,uid,gid\nguest,7100,\nown,7101,\nstated,7102,7103\n' > clash.csv
fails 'line 2: guest: its uid is the gid of a group' dfs user import clash.csv
is "$(names --group lab; names --group own; names --group crew; names --search stated)" $'own\nstated'
says 'guest is in the group lab' dfs user add guest --uid 7100

# A removed user's tokens leave the list.
dfs s3 token --as guest > /dev/null; says guest dfs token list
dfs user remove guest > /dev/null
is "$(dfs token list -o json | jq length)" 0

# A user may have the name of the host's certificate.
dfs user add client-1 > /dev/null
fails 'user:client-1 or cert:client-1' dfs cert revoke client-1
dfs cert revoke user:client-1 > /dev/null
echo mounted > "$M/still"; sync "$M/still"
dfs user add client-77 > /dev/null; dfs cert revoke cert:client-77 > /dev/null
says client-77 dfs cert status
says 'no users found' dfs user list --search nobody

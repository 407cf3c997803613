#!/bin/sh
# Runs a command with the lowest priority. Start it with setsid.
#
# Linux divides the time between sessions before it looks at priorities, and every server has a
# session of its own. So this needs one too, with the least weight. Ctrl-C does not reach it
# there, and it ends with its parent instead.
{ echo 19 > /proc/self/autogroup; } 2> /dev/null
exec setpriv --pdeathsig TERM chrt --idle 0 "$@"

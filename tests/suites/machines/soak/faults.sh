# shellcheck shell=bash disable=SC2016
# The faults of soak.sh. Each is over when `strike MINUTE` returns.

strike() {
    local kinds=(kill power pause cable loss leader service pair) mortal=(2 3 5 6 7)
    # The first values of $RANDOM hardly differ between seeds that follow each other.
    local dice=$((16#$(sha256sum <<< "$1" | head -c 8)))
    local kind=${kinds[$1 % ${#kinds[@]}]} any=$((1 + dice % 7)) at=$((dice / 7 % 5))
    local victim=${mortal[at]}
    case $kind in
        kill)
            on "$victim" 'pgrep -f "^[^ ]*dfs serve" | shuf -n 1 | xargs kill -9; sleep 5; dfs machine start' > /dev/null 2>&1
            ;;
        power) cut_power "$victim"; sleep 15; restart "$victim" 2> /dev/null ;;
        pair)
            # Machines 2 and 3 together are a majority of the metadata servers.
            local second=${mortal[2 + dice / 35 % 3]}
            [ "$second" != "$victim" ] || second=2
            victim="$victim $second"
            # shellcheck disable=SC2086 # Two machines.
            { cut_power $victim; sleep 5; restart $victim 2> /dev/null; }
            ;;
        pause) victim=$any; on "$any" 'kill -STOP -1; sleep 5; kill -CONT -1' ;;
        cable | leader)
            victim=$any
            [ "$kind" = cable ] || victim=$(leader)
            switch ip link set "v$victim" down; sleep 15; switch ip link set "v$victim" up
            on "$victim" "ip addr replace fd00::$victim/64 dev eth0 nodad"
            ;;
        loss)
            victim=$any
            on "$any" 'nft add table inet loss; nft add chain inet loss in "{ type filter hook input priority 0; }"
                nft add rule inet loss in numgen random mod 100 lt 5 drop; sleep 20; nft delete table inet loss'
            ;;
        service)
            local services=(gateway-9 mover feed backup follower)
            victim=${services[at]}
            kill_service "$victim"
            ;;
    esac
    echo "minute $1: $kind of $victim"
}

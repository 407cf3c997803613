#!/bin/sh
# Repeats flock on the file `$1` until it succeeds.

until flock "$1" true; do sleep 0.1; done

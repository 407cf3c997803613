#!/usr/bin/env bash
# Keeps the mount busy for a second.
set -e

for _ in 1 2 3 4 5; do echo x > mnt/busy; sync mnt/busy; sleep 0.2; done

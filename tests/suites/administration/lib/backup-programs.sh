# shellcheck shell=bash
# Installs SeaweedFS and restic if they are missing.
command -v weed restic || { micromamba create -qy -p "$L/programs" -c conda-forge seaweedfs restic; PATH+=:$L/programs/bin; }

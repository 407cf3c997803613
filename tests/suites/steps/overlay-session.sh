#!/usr/bin/env bash
# Changes the tree of overlay-lower.sh through the overlay.
set -euo pipefail

rm a/one && mv a/two b/two && echo more >> b/three && chmod 600 b/three && mkdir d && mv d e
rm -r c && mkdir c && echo new > c/new && cp -a a/link e/ && mv b/two b/three e/ && ln e/two e/also
python3 -c 'import os; os.setxattr("e/two", "user.a", b"value")'

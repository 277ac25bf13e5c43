#!/bin/sh
# Installs the libraries into lib. redis-py is there twice, because its scripts have changed.
set -eu
cd "$(dirname "$0")"
rm -rf lib
python3 -m pip install --no-deps --no-compile --target lib/new -r requirements.txt
python3 -m pip install --no-deps --no-compile --target lib/old redis==4.6.0 async-timeout==5.0.1

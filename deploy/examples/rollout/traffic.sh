#!/bin/sh
# Sends about 20 requests per second to the Gateway, for about an hour.
for _ in $(seq 15000); do
    curl -s 'http://127.0.0.1:8090/?[1-5]' >/dev/null
    sleep 0.2
done

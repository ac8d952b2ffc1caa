# shellcheck shell=bash
# `holdfast install` under the real units. Sourced by boot_story.sh at its end, because it removes that story's files.
systemctl stop holdfast holdfast-gateway
rm -rf /etc/holdfast/* /var/lib/holdfast /var/lib/holdfast-gateway
cd /root || echo "FAIL: no home"
quietly holdfast gateway init hub --to ./out --listen 127.0.0.1:8443
quietly holdfast init box --to http://127.0.0.1:8443 --gateway-key hub/gateway.key.pub --site truck-08
quietly holdfast gateway add box/device.key.pub truck-08 '>' -c hub/gateway.toml
holdfast run -c box/holdfast.toml >trial.log 2>&1 &
trial=$!
eventually grep -q ' ready site=' trial.log
seq 3 | quietly holdfast send pump.7 --lines -c box/holdfast.toml
kill $trial && wait $trial
holds "one command makes a gateway's trial a service" holdfast install hub
holds "and a device's" holdfast install box
holds "the trial's pending records pass through both" eventually files 3 /srv/holdfast/out
holds "the device starts at boot" systemctl is-enabled --quiet holdfast
holds "so does the gateway" systemctl is-enabled --quiet holdfast-gateway

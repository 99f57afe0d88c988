#!/usr/bin/env bash
# internet.sh ADDRESS: runs on a lab's machine "internet", and starts DNS, the package mirror, the registry and Pebble.
set -euo pipefail
mirrored='deb.debian.org pypi.org files.pythonhosted.org conda.anaconda.org'
registry='registry-1.docker.io registry.example.com'
acme=acme-v02.api.letsencrypt.org

mkdir /srv/names
echo "$1 $mirrored $registry $acme" >/srv/names/internet
systemd-run --quiet --unit dns dnsmasq --keep-in-foreground --no-resolv --no-hosts --addn-hosts=/srv/names --local=/#/

cat >/srv/pebble.json <<END
{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80, "tlsPort": 443,
            "certificate": "/srv/tls/server.crt", "privateKey": "/srv/tls/server.key"}}
END
systemd-run --quiet --unit acme --setenv PEBBLE_VA_NOSLEEP=1 --setenv PEBBLE_WFE_NONCEREJECT=0 pebble -config /srv/pebble.json

cat >/etc/docker/registry/config.yml <<END
version: 0.1
storage: {filesystem: {rootdirectory: /var/lib/docker-registry}}
http: {addr: "127.0.0.1:5000"}
END

cat >/etc/nginx/nginx.conf <<END
user root;
pid /run/nginx.pid;
events {}
http {
  ssl_certificate /srv/tls/server.crt;
  ssl_certificate_key /srv/tls/server.key;
  client_max_body_size 0;
  proxy_set_header Host \$host;
  proxy_set_header X-Forwarded-Proto https;
  server {
    listen 80; listen 443 ssl; server_name $mirrored;
    location / { proxy_pass http://unix:/share/.internet/mirror.sock; }
  }
  server {
    listen 443 ssl; server_name $registry;
    location / { proxy_pass http://127.0.0.1:5000; }
  }
  server {
    listen 443 ssl; server_name $acme;
    location = /directory { proxy_pass https://127.0.0.1:14000/dir; }
    location / { proxy_pass https://127.0.0.1:14000; }
  }
}
END
systemctl restart docker-registry nginx

curl -fs --retry 20 --retry-all-errors --output /dev/null https://registry.example.com/v2/
for image in /srv/images/*/*; do
  name=${image#/srv/images/}
  skopeo copy --quiet "docker-archive:$image" "docker://docker.io/${name/+/:}"
done

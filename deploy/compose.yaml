# One device as a member of a StratoSwarm cluster. The token is in a file that only root can read:
#   stratoswarm cluster create-join-token -q | ssh DEVICE 'umask 077; cat >swarmlet-token'
#   ssh -t DEVICE 'sudo install -D -m 600 swarmlet-token /etc/swarmlet/token && rm swarmlet-token'
# The agent reads it until the device has joined. Leave the file there, because the container mounts it.
services:
  swarmlet:
    image: localhost/swarmlet:latest
    container_name: swarmlet
    command: ["join", "--token-file", "/run/secrets/token"]
    # To find the cluster on the network. On Docker Desktop leave it out: there the host is a virtual machine.
    network_mode: host
    restart: unless-stopped
    stop_grace_period: 20s
    volumes:
      - /opt/swarmlet:/data
      # For workloads that are containers (Docker access equals root access on this device):
      # - /var/run/docker.sock:/var/run/docker.sock
    secrets:
      - token
    # The agent starts as root to read the token and take over /data, then changes to its own user for good.
    # It keeps NET_BIND_SERVICE alone, for published ports below 1024.
    cap_drop: ["ALL"]
    cap_add: ["CHOWN", "DAC_OVERRIDE", "FOWNER", "NET_BIND_SERVICE", "SETGID", "SETUID"]
    security_opt: ["no-new-privileges:true"]
    # environment:
    #   SWARM_NODE_NAME: garden-sensor-01
    #   SWARM_MAX_MEMORY_MB: "256"
secrets:
  token:
    file: /etc/swarmlet/token

#cloud-config
# User data for a machine with cloud-init, which joins at its first boot. If the memory cgroup is
# disabled, it enables it in cmdline.txt and reboots once. For a card from Raspberry Pi Imager, use
# --card instead, which keeps your login.
# The token admits one device until it expires.
# The device needs Python,
# and its wheel from  make wheels  as /opt/wheels/swarmlet-0.5.0-*.whl.
package_update: true
packages: [python3-venv]
write_files:
  - path: /etc/swarmlet/token
    permissions: '0600'
    content: |
      swarm_join_PUT_THE_TOKEN_HERE
  - path: /etc/systemd/system/swarmlet.service
    permissions: '0644'
    content: |
      [Unit]
      Description=Swarmlet, this device as a member of a StratoSwarm cluster
      After=network.target
      After=dbus.service
      AssertKernelVersion=>=5.9
      StartLimitIntervalSec=0

      [Service]
      Type=notify
      NotifyAccess=main
      WatchdogSec=30
      TimeoutStartSec=300
      ExecStart=/usr/local/lib/swarmlet/bin/swarmlet join --token-file ${CREDENTIALS_DIRECTORY}/token
      LoadCredential=token:/etc/swarmlet/token
      SetCredential=token:there-is-none
      EnvironmentFile=-/etc/swarmlet/swarmlet.env
      Environment=SWARM_DATA_DIR=%S/swarmlet
      ExecPaths=%S/swarmlet

      Restart=always
      RestartSec=0.5
      RestartPreventExitStatus=0 2 4
      ExecStopPost=-/bin/sh -c 'case $$EXIT_STATUS in 0|2|4|KILL|ABRT|TERM) ;; *) sleep 4;; esac'
      KillMode=process
      TimeoutStopSec=30

      OOMPolicy=continue
      Delegate=cpu memory pids

      DynamicUser=yes
      User=swarmlet
      StateDirectory=swarmlet
      StateDirectoryMode=0700
      RuntimeDirectory=swarmlet-kept
      RuntimeDirectoryMode=0700
      RuntimeDirectoryPreserve=yes
      UMask=0077

      CapabilityBoundingSet=CAP_NET_BIND_SERVICE
      AmbientCapabilities=CAP_NET_BIND_SERVICE
      NoNewPrivileges=yes
      ProtectSystem=strict
      ProtectHome=yes
      PrivateTmp=yes
      PrivateDevices=yes
      ProtectClock=yes
      ProtectKernelModules=yes
      ReadOnlyPaths=/sys
      ReadWritePaths=-/sys/fs/cgroup
      CapabilityBoundingSet=CAP_NET_ADMIN
      AmbientCapabilities=CAP_NET_ADMIN
      LockPersonality=yes
      RestrictNamespaces=user mnt pid
      RestrictRealtime=yes
      RestrictSUIDSGID=yes
      RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
      SystemCallArchitectures=native
      SystemCallFilter=@system-service landlock_create_ruleset landlock_add_rule landlock_restrict_self
      SystemCallFilter=mount
      SystemCallErrorNumber=EPERM

      [Install]
      WantedBy=multi-user.target
bootcmd:
  - |
    # After a power cut the first boot begins again, until it has come to its end.
    [ -e /var/lib/cloud/instance/swarmlet-done ] ||
      for step in write_files runcmd scripts_user; do rm -f /var/lib/cloud/instance/sem/config_$step; done
runcmd:
  - |
    if ! grep -qsw memory /sys/fs/cgroup/cgroup.controllers /proc/self/cgroup; then
      for file in /boot/firmware/cmdline.txt /boot/cmdline.txt; do
        grep -qs root= "$file" || continue
        grep -q cgroup_enable=memory "$file" && break
        sed -i '1s/$/ cgroup_enable=memory/' "$file"
        echo "swarmlet: cgroup_enable=memory is in $file now; this device restarts once for it"
        touch /run/swarmlet-restart
        break
      done
    fi
  - |
    set -e
    rm -rf /usr/local/lib/swarmlet # a power cut may have left half an installation
    # apt and pip reject downloads until a device without a hardware clock has the correct time.
    until python3 -m venv /usr/local/lib/swarmlet &&
      /usr/local/lib/swarmlet/bin/pip install --quiet /opt/wheels/swarmlet-0.5.0-*.whl &&
      ln -sf /usr/local/lib/swarmlet/bin/swarmlet /usr/local/bin/swarmlet; do
      sleep 20
      dpkg --configure -a || true
      apt-get update -qq && apt-get install -qq python3-venv || true
    done
    systemctl daemon-reload
    systemctl enable swarmlet.service
    sync; touch /var/lib/cloud/instance/swarmlet-done; sync
    [ -e /run/swarmlet-restart ] || systemctl start --no-block swarmlet.service
power_state:
  mode: reboot
  message: swarmlet reboots the device to enable the memory cgroup
  condition: test -e /run/swarmlet-restart

"""Virtual machines for proofs: ``roots.py`` makes their systems and kernels, ``machine.py`` runs one.

    with Machine(roots.debian(), tmp_path, reaches=[port]) as device:
        device.put("dist/swarmlet-x86_64", "/tmp/swarmlet")
        device.run(f"/tmp/swarmlet join --at-boot --token-file - --cluster {HOST}:{port}", stdin=token)
        device.cut_power()
        device.boot()

They need root, debootstrap, qemu-system-x86, ssh, a static busybox and a mirror of Debian.
"""

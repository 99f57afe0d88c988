"""Root access to the device for ``nodes shell`` and ``nodes reboot``. Loaded when one of them is used."""

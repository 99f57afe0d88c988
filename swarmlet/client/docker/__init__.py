"""Uses the container engine of this machine: builds and pushes images, adopts Compose projects."""

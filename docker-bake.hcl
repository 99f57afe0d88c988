// The matrix of images for `docker buildx bake`. A builder of the kind "docker" (the engine's own) takes one platform at
// a time: `make images` does that; a builder of the kind "docker-container" takes them together, and can push.

variable "VERSION" { default = "0.5.0" }
variable "REVISION" { default = "" }
// The public key whose programs the images take as updates.
variable "RELEASE_KEY" { default = "" }
variable "REGISTRY" { default = "stratoswarm" }

group "default" { targets = ["agent"] }
group "all" { targets = ["agent", "coordinator"] }

target "common" {
  dockerfile = "Dockerfile.multiarch"
  args = { VERSION = VERSION, REVISION = REVISION, RELEASE_KEY = RELEASE_KEY }
}

target "agent" {
  inherits  = ["common"]
  target    = "agent"
  platforms = ["linux/amd64", "linux/arm64", "linux/arm/v7"]
  tags      = ["${REGISTRY}/swarmlet:latest", "${REGISTRY}/swarmlet:${VERSION}"]
}

target "coordinator" {
  inherits  = ["common"]
  target    = "coordinator"
  platforms = ["linux/amd64", "linux/arm64"]
  tags      = ["${REGISTRY}/coordinator:latest", "${REGISTRY}/coordinator:${VERSION}"]
}

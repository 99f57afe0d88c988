# A coordinator and a group of nodes on AWS, in the default network of a region. deploy/README.md has the steps.
# This file passes `tofu validate`, but was never applied to a real cloud.

terraform {
  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = "~> 6.0"
    }
  }
}

provider "aws" {
  region = var.region
}

variable "region" {
  description = "The region, such as eu-west-1"
  type        = string
}

variable "key_name" {
  description = "The EC2 key pair for ssh to the machines"
  type        = string
}

variable "admin_cidr" {
  description = "The network from which you use ssh"
  type        = string
}

variable "release_url" {
  description = "Where the coordinator fetches stratoswarm-VERSION-x86_64.tar.gz"
  type        = string
}

variable "release_sha256" {
  description = "The line of that file in the release's SHA256SUMS, without its name"
  type        = string
}

variable "most_nodes" {
  description = "The largest size of the group"
  type        = number
  default     = 10
}

locals {
  instance_type = "t3.small"
  nodes_file    = "${path.module}/nodes.yaml"
  groups        = fileexists(local.nodes_file) ? 1 : 0
  # The first apply has no such file, and checks the group's arguments all the same.
  user_data = sensitive(local.groups == 1 ? filebase64(local.nodes_file) : "")
}

data "aws_vpc" "default" {
  default = true
}

# Not every zone has every type of machine.
data "aws_ec2_instance_type_offerings" "zones" {
  location_type = "availability-zone"

  filter {
    name   = "instance-type"
    values = [local.instance_type]
  }
}

data "aws_subnets" "default" {
  filter {
    name   = "vpc-id"
    values = [data.aws_vpc.default.id]
  }

  # Only these subnets give a machine a public address.
  filter {
    name   = "default-for-az"
    values = ["true"]
  }

  filter {
    name   = "availability-zone"
    values = data.aws_ec2_instance_type_offerings.zones.locations
  }
}

data "aws_ssm_parameter" "debian" {
  name = "/aws/service/debian/release/13/latest/amd64"
}

resource "aws_security_group" "cluster" {
  name_prefix = "swarmlet-"
  vpc_id      = data.aws_vpc.default.id

  ingress {
    description = "The machines of the cluster reach each other"
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    self        = true
  }

  ingress {
    description = "ssh"
    protocol    = "tcp"
    from_port   = 22
    to_port     = 22
    cidr_blocks = [var.admin_cidr]
  }

  egress {
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }
}

resource "aws_instance" "coordinator" {
  ami                    = data.aws_ssm_parameter.debian.insecure_value
  instance_type          = local.instance_type
  subnet_id              = sort(data.aws_subnets.default.ids)[0]
  key_name               = var.key_name
  vpc_security_group_ids = [aws_security_group.cluster.id]
  tags                   = { Name = "stratoswarm" }

  user_data = <<-END
    #!/bin/sh
    set -eu
    mkdir -p /opt/stratoswarm
    cd /opt/stratoswarm
    curl -fsSL --retry 10 -o release.tar.gz '${var.release_url}'
    echo '${var.release_sha256}  release.tar.gz' | sha256sum -c
    tar -xzf release.tar.gz --strip-components=1
    ./stratoswarm up --at-boot --no-node
  END

  # The cluster's state is on this machine: a newer image or a new zone must not replace it.
  lifecycle {
    ignore_changes = [ami, subnet_id, user_data]
  }
}

resource "aws_launch_template" "node" {
  count                  = local.groups
  name_prefix            = "swarmlet-"
  image_id               = data.aws_ssm_parameter.debian.insecure_value
  instance_type          = local.instance_type
  key_name               = var.key_name
  vpc_security_group_ids = [aws_security_group.cluster.id]
  user_data              = local.user_data

  # The user data holds the token; with one hop, containers on a bridge cannot ask for it.
  metadata_options {
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }
}

resource "aws_autoscaling_group" "nodes" {
  count               = local.groups
  name_prefix         = "swarmlet-"
  min_size            = min(2, var.most_nodes)
  max_size            = var.most_nodes
  vpc_zone_identifier = data.aws_subnets.default.ids

  launch_template {
    id      = aws_launch_template.node[0].id
    version = aws_launch_template.node[0].latest_version
  }

  # Without this wait a machine shuts down before its work has started elsewhere.
  initial_lifecycle_hook {
    name                 = "drain"
    lifecycle_transition = "autoscaling:EC2_INSTANCE_TERMINATING"
    heartbeat_timeout    = 120
    default_result       = "CONTINUE"
  }
}

# The token admits more nodes than the group has: a new machine starts while the old one drains.
output "make_token" {
  description = "The command that writes the user data of the group"
  value = join(" ", [
    "(umask 077; ssh admin@${aws_instance.coordinator.public_ip}",
    "'cloud-init status --wait >&2; sudo stratoswarm cluster create-join-token --ephemeral",
    "--uses ${2 * var.most_nodes} --expires 90d --force --cidr ${data.aws_vpc.default.cidr_block}",
    "--endpoint ${aws_instance.coordinator.private_ip}:7946 --output cloud-init'",
    "</dev/null >nodes.new && mv nodes.new nodes.yaml)",
  ])
}

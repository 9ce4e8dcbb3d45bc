namespace: pcsx
name: cluster
version: 0.9.0
readme: README.md
authors:
  - The pcsx maintainers
description: Install pcsx, create high-availability clusters and manage their services
license:
  - Apache-2.0
tags:
  - cluster
  - ha
  - pacemaker
  - infrastructure
dependencies: {}
build_ignore:
  - tests/output

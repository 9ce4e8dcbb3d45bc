namespace: pcsx
name: cluster
version: 0.4.0
readme: README.md
authors:
  - The pcsx maintainers
description: High-availability clusters of pcsx, from blank machines to fenced services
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

"""The agent `ocf:pcsx:vm`: a QEMU/KVM guest of libvirt, identified by its UUID.

`conditions` and `convergence` are pure. They decide what state the guest is in, and when a live
migration is hopeless. `actions` has the agent's actions, with the longer ones in `shutdown` and
`migration`. `virsh`, `qemu` and `cluster` reach libvirt, the guest's process and pcsx, and `guest`
combines the first two. `disks` keeps the definition on the guest's current disk images. The
package imports only the standard library, `services/ocf/` and `pcsx.common.health`.
"""

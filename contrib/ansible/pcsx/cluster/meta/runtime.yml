---
requires_ansible: ">=2.14.0"
action_groups:
  cluster:
    - app
    - config
    - constraint
    - fence_test
    - info
    - member
    - node
    - property
    - resource

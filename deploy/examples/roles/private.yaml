# Replaces the shipped binding `default`, which gives `viewer` to everyone who can log in.
type: AccessRoleBinding
name: default
subjects:
  - { type: Group, name: platform }
roles: [viewer]

# The pull request check only reads.
type: AccessRoleBinding
name: shop-check
subjects:
  - { type: User, name: shop-check }
roles: [viewer]
scope:
  namespaces: [kuma-demo]
---
# The deployment job writes the routes of the team's hostnames.
type: AccessRoleBinding
name: shop-deploy
subjects:
  - { type: User, name: shop-deploy }
roles: [route-editor]
scope:
  namespaces: [kuma-demo]
  hostnames: [shop.example.com, store.example.com, sale.example.com]

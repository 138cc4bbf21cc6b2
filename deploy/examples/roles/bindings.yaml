type: AccessRoleBinding
name: team-blog
subjects:
  - { type: Group, name: team-blog }
roles: [route-editor]
scope:
  namespaces: [blog]
  hostnames: [blog.example.com]
---
type: AccessRoleBinding
name: team-shop
subjects:
  - { type: Group, name: team-shop }
roles: [route-editor]
scope:
  namespaces: [shop]
  hostnames: [shop.example.com, "*.shop.example.com"]

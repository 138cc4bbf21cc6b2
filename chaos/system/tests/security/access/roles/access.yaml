# A user without a binding gets nothing.
{ type: AccessRoleBinding, name: default }
---
{ type: AccessRoleBinding, name: admin, subjects: [{ type: Group, name: admin }], roles: [admin] }
---
{ type: AccessRoleBinding, name: viewer, subjects: [{ type: Group, name: viewer }], roles: [viewer] }
---
{ type: AccessRoleBinding, name: editor, subjects: [{ type: Group, name: editor }], roles: [route-editor] }
---
type: AccessRoleBinding
name: team
subjects: [{ type: Group, name: team }]
roles: [route-editor]
scope: { namespaces: [blog], hostnames: [blog.example.com] }
---
type: AccessRoleBinding
name: rival
subjects: [{ type: Group, name: rival }]
roles: [route-editor]
scope: { namespaces: [rival], hostnames: [theirhost.example.com] }

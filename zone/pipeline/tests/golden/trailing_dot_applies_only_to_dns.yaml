# shows: clusters errors notes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP}
---
type: ExternalService
name: outside
tags: {kuma.io/service: outside, kuma.io/protocol: http}
networking:
  address: api.example.org.:443
  tls: {enabled: true, caCert: {secret: outside-ca}}
---
type: HealthCheck
name: outside
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: outside}}]
conf: {interval: 10s, timeout: 2s, unhealthyThreshold: 3, healthyThreshold: 1, http: {path: /health}}
---
type: Secret
name: outside-ca
data: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSURLakNDQWhLZ0F3SUJBZ0lVZHkzVjM1emg3MkNvNHRhY3puL0w4c2RKMzQ4d0RRWUpLb1pJaHZjTkFRRUwKQlFBd0V6RVJNQThHQTFVRUF3d0ljbk5oTFRJd05EZ3dJQmNOTWpZeE1USTBNakEwTVRReldoZ1BNakV5TmpFdwpNekV5TURReE5ETmFNQk14RVRBUEJnTlZCQU1NQ0hKellTMHlNRFE0TUlJQklqQU5CZ2txaGtpRzl3MEJBUUVGCkFBT0NBUThBTUlJQkNnS0NBUUVBbTZnQTRjaE5wL1IycUhwK1dsMmlXbjhDQUVOdVUzMjZHb3hFaGZQL1hnZDEKcXdmWnF0TG9ORDkrT1pzdUdpWDJuQlE0aFV5dTlQYmNoUHVxSXpZK1VFMWxEN0hTNE1uOGJubXpyUGp6aCswQQpHc1J0ZlNrUlNwdnVhTjhoVENrUnV4RDN6clFVYnRaRGYrOTJnNmR2Uk8zMHJZbjZkbFNXbkZvOGpqMTN0RGpGCnZSNHpydTVRRkRxVXhIckxMVUhIVC94WXlxeHFHTTV3Vi96OUdGNGZqSjRqMnNrUVdqNVlCM2djR0x0bWQyVkIKZEd6QVlRVWNnOFZDVUJETzR0VVpvOFlrTzRnbDJFaDE0bE45QVJVRmVwY0RTRFE3OHBNbVRubFBSYkRZdy9EZAoyc3NUd1BnWUdOZ09UWGlpVHMxV0xEWHk4TnJwRGc0Q2FmalBRcUZ6UXdJREFRQUJvM1F3Y2pBZEJnTlZIUTRFCkZnUVVMcThpdkFBOEwyUEZSZFpGZ3FVbkRuWmhIbmd3SHdZRFZSMGpCQmd3Rm9BVUxxOGl2QUE4TDJQRlJkWkYKZ3FVbkRuWmhIbmd3RHdZRFZSMFRBUUgvQkFVd0F3RUIvekFmQmdOVkhSRUVHREFXZ2hSeWMyRXRNakEwT0M1bAplR0Z0Y0d4bExtTnZiVEFOQmdrcWhraUc5dzBCQVFzRkFBT0NBUUVBR2tEaVZtamo2ZTVkamg0bWNUK0EwMEhlClhVTFNIL2F4bDA1Q3laN1owUjN5TlpRdWsyZmhVejRFclFmZ2lxWnBiUElodmsyQSszQWlTdjJKQUZuUmlUQzgKS0JSdFRicnYxQUpMS2dhMWNRVjdQVUpab3FjTGZPNVI1eVFRd05HN05jUDFUUGtGL0dqUHlybDliV2syc2VIRApxVlhHUHJtTmo1L2tIZFBWSUw4eWorczNFZFhYR1djRktnUUZFTWJ5Z2dCNEprU0IrUEJ5ZDAxOU9iUmw4RXF5CmJvT0lHcnRzdDFRM1ZvUW00Um45TkE1L01kMEg3UlJSbStQWWE0cENNNlFrL09vSEF2Y2xNOWRkSVlGUmlUelQKMXZJdmRSeUgvcVBCZ0JFdmVreUdObHVTL1piM2ZNNG8vdVlDYnFOWEJYSHYvU0l4bE00NzM5blcyQ0hoUnc9PQotLS0tLUVORCBDRVJUSUZJQ0FURS0tLS0tCg==
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: PREFIX, value: /}
      filters:
      - rewrite: {hostToBackendHostname: true}
      backends:
      - destination: {kuma.io/service: outside}

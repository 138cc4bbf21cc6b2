- name: the cart has its own service
  request:
    url: http://shop.example.com/api/cart/7
    headers: {x-debug: "1"}
  expect:
    route: shop
    backend: cart_shop_svc_80
    host: cart.internal
    path: /v2/7
    requestHeaders: {x-source: edge, x-debug: null}
    responseHeaders: {cache-control: no-store}
- name: the sale has moved
  request: {url: http://shop.example.com/sale}
  expect: {status: 301, redirect: http://sale.example.com/sale}
- name: only the office reaches the admin pages
  request: {url: http://admin.example.com/, clientIp: 203.0.113.9}
  expect: {status: 403, deniedBy: office}

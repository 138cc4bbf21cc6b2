-- Keeps the cookies of logins from backends, and ends a session whose ID token the next filter refuses.
-- `scripts.rs` defines CLAIMS, ID_TOKEN, LOGIN_COOKIE and the filter's context.

-- A cookie counts the refusals. The first ones start a login, and the next ones wait for new keys.
local LOGINS, RELOADS = 2, 8

function envoy_on_request(handle)
  local headers, prefix = handle:headers(), handle:filterContext():get('prefix')
  local cookies, refusals = {}, 0
  for index = 0, headers:getNumValues('cookie') - 1 do
    for pair in headers:getAtIndex('cookie', index):gmatch('[^;%s][^;]*') do
      if not pair:find(LOGIN_COOKIE) then
        table.insert(cookies, pair)
      elseif pair:sub(1, -2) == prefix .. '-refusals=' then
        refusals = tonumber(pair:sub(-1)) or 0
      end
    end
  end
  headers:remove('cookie')
  if #cookies > 0 then headers:add('cookie', table.concat(cookies, '; ')) end
  if headers:get('sec-fetch-mode') == 'navigate' then
    local url = headers:get('x-forwarded-proto') .. '://' .. headers:get(':authority') .. headers:get(':path')
    handle:streamInfo():dynamicMetadata():set('torii.login', 'navigation', {
      url = url:gsub('[\128-\255]', function(byte) return ('%%%02X'):format(byte:byte()) end),
      refusals = refusals,
      has_token = headers:get(ID_TOKEN) ~= nil,
    })
  end
end

function envoy_on_response(handle)
  local metadata = handle:streamInfo():dynamicMetadata()
  local state = metadata:get('torii.login')
  if not state then return end
  local headers, navigation = handle:headers(), state.navigation
  local prefix = handle:filterContext():get('prefix')
  local function set(name, value, seconds)
    headers:add('set-cookie', ('%s-%s=%s; Max-Age=%d; Path=/; Secure; HttpOnly; SameSite=Lax'):format(prefix, name, value, seconds))
  end
  if metadata:get(CLAIMS) then
    if navigation.refusals > 0 then set('refusals', '', 0) end
  elseif navigation.refusals < LOGINS then
    -- After a refresh without an ID token, Envoy sets its cookies again, so that case takes two rounds.
    set('refusals', navigation.has_token and LOGINS or navigation.refusals + 1, 60)
    for _, name in ipairs({'hmac', 'expires', 'refresh', 'refresh_chunks'}) do set(name, '', 0) end
    headers:replace(':status', '302')
    headers:replace('location', navigation.url)
    headers:remove('www-authenticate')
  elseif navigation.refusals < RELOADS then
    set('refusals', navigation.refusals + 1, 60)
    headers:replace('refresh', '3')
  end
end

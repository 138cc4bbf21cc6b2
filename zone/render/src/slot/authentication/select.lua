-- Selects the method that checks a request, and removes the credentials that it will not verify.
-- `scripts.rs` defines METHOD, CREDENTIAL, LOGIN_COOKIE and the filter's context.

local function decode(text)
  return (text:gsub('%%(%x%x)', function(hex) return string.char(tonumber(hex, 16)) end))
end

function envoy_on_request(handle)
  local headers, context = handle:headers(), handle:filterContext()
  local places = context:get('places')
  local found, listed = {header = {}, query = {}, cookie = {}}, {header = {}, query = {}, cookie = {}}
  for _, place in ipairs(places) do listed[place.kind][place.name] = true end

  -- Some backends read `_` in a name as `-` (decision 052).
  local hyphenated, spellings = {}, {}
  for name in pairs(listed.header) do
    found.header[name] = headers:get(name)
    hyphenated[name:gsub('_', '-')] = true
  end
  for name in pairs(headers) do
    if hyphenated[name:gsub('_', '-')] then table.insert(spellings, name) end
  end
  for _, name in ipairs(spellings) do headers:remove(name) end

  local path, query = (headers:get(':path') or ''):match('^([^?]*)%??(.*)')
  local parameters = {}
  for pair in query:gmatch('[^&]+') do
    local name, value = pair:match('^([^=]*)=?(.*)')
    name = decode(name)
    if listed.query[name] then
      found.query[name] = found.query[name] or decode(value)
    else
      table.insert(parameters, pair)
    end
  end
  if next(found.query) then
    headers:replace(':path', #parameters > 0 and path .. '?' .. table.concat(parameters, '&') or path)
  end

  local cookies, session = {}, {}
  for index = 0, headers:getNumValues('cookie') - 1 do
    for pair in headers:getAtIndex('cookie', index):gmatch('[^;%s][^;]*') do
      local name, value = pair:match('^([^=%s]*)%s*=?"?([^"]*)')
      if listed.cookie[name] then
        found.cookie[name] = found.cookie[name] or value
      else
        table.insert(name:find(LOGIN_COOKIE) and session or cookies, pair)
      end
    end
  end

  local method = context:get('default')
  headers:remove(CREDENTIAL)
  for _, place in ipairs(places) do
    local value = found[place.kind][place.name] or ''
    local lowercase = value:lower()
    if place.method and value ~= '' and not value:find('%c') and lowercase:find('^' .. place.scheme) then
      method = place.method
      headers:add(CREDENTIAL, value:sub(lowercase:match('^bearer +()') or 1))
      if place.kind == 'header' then headers:add(place.name, value) end
      if place.is_forwarded and place.kind == 'cookie' then table.insert(cookies, place.name .. '=' .. value) end
      break
    end
  end
  headers:replace(METHOD, method)

  if method == 'oidc' and #session > 0 then table.insert(cookies, table.concat(session, '; ')) end
  headers:remove('cookie')
  if #cookies > 0 then headers:add('cookie', table.concat(cookies, '; ')) end
end

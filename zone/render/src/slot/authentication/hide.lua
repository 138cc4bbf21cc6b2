-- Removes credentials that are meant for the gateway from a request whose route does not check them.
-- `scripts.rs` defines LOGIN_COOKIE and the filter's context.

local function names(places)
  local set = {}
  for _, place in ipairs(places or {}) do set[place.name] = true end
  return set
end

function envoy_on_request(handle)
  local headers, context = handle:headers(), handle:filterContext()
  for _, place in ipairs(context:get('headers') or {}) do
    if (headers:get(place.name) or ''):lower():find('^' .. place.scheme) then headers:remove(place.name) end
  end

  local hidden, kept, has_hidden = names(context:get('parameters')), {}, false
  local path, query = (headers:get(':path') or ''):match('^([^?]*)%??(.*)')
  for pair in query:gmatch('[^&]+') do
    local name = pair:match('^[^=]*'):gsub('%%(%x%x)', function(hex) return string.char(tonumber(hex, 16)) end)
    if hidden[name] then has_hidden = true else table.insert(kept, pair) end
  end
  if has_hidden then headers:replace(':path', #kept > 0 and path .. '?' .. table.concat(kept, '&') or path) end

  hidden, kept, has_hidden = names(context:get('cookies')), {}, false
  for index = 0, headers:getNumValues('cookie') - 1 do
    for pair in headers:getAtIndex('cookie', index):gmatch('[^;%s][^;]*') do
      if pair:find(LOGIN_COOKIE) or hidden[pair:match('^[^=%s]*')] then has_hidden = true else table.insert(kept, pair) end
    end
  end
  if has_hidden then
    headers:remove('cookie')
    if #kept > 0 then headers:add('cookie', table.concat(kept, '; ')) end
  end
end

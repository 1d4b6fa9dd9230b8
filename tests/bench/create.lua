-- Durable creates: one POST /v1/baymodels per request, every name new.
-- Arguments: token, prefix, and optionally "keyed" (an idempotency key for each request) or "same-name" (the prefix is the name).
local count = 0
local prefix, mode, tail

function init(args)
  wrk.headers["X-Auth-Token"] = args[1]
  wrk.headers["Content-Type"] = "application/json"
  prefix, mode = args[2], args[3]
  tail = '","flavor_id":"m1.small","master_flavor_id":null,"image_id":"fedora-21-atomic","keypair_id":"testkey",' ..
    '"external_network_id":"ext-1","fixed_network":null,"network_driver":null,"volume_driver":null,"dns_nameserver":"8.8.8.8",' ..
    '"docker_volume_size":1,"coe":"swarm","http_proxy":null,"https_proxy":null,"no_proxy":null,"labels":{"tier":"bench","zone":"az-1"},' ..
    '"tls_disabled":false,"public":false,"registry_enabled":false}'
end

function request()
  count = count + 1
  local name = mode == "same-name" and prefix or prefix .. "-" .. count
  if mode == "keyed" then wrk.headers["Idempotency-Key"] = name end
  return wrk.format("POST", "/v1/baymodels", nil, '{"name":"' .. name .. tail)
end

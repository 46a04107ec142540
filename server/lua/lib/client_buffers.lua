-- luacheck: read globals info_field read_info read_memory

-- Every connection needs some memory for as long as it is open. If eviction ignored that too, it
-- could stop at a level at which a large fleet still refuses sessions.
local CONNECTION_BYTES, CONNECTIONS_SHARE_MAX = 49152, 0.1

-- Returns the bytes in client buffers that eviction ignores, such as those of an unread MONITOR.
local function excess_buffer_bytes()
  local memory = read_memory()
  local clients = info_field(read_info('clients'), 'connected_clients:') or 0
  local ordinary = math.min(clients * CONNECTION_BYTES, memory.max * CONNECTIONS_SHARE_MAX)
  return math.max(0, (info_field(memory.info, 'mem_clients_normal:') or 0) - ordinary)
end

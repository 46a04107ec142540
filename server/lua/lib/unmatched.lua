-- A revocation that finds no record is kept for replay, because a failback can bring the record back.

-- luacheck: read globals command head head_key text

-- The limit per generation, so that forged tokens cannot fill journals. A failover starts a new one.
local UNMATCHED_MAX = 1000

-- Returns the name and value of an event's field with the command's conditions, or nothing.
local function unmatched_field(is_verified)
  local generation, count = string.match(redis.call('HGET', head_key, 'unmatched') or '', '(%d+):(%d+)')
  count = tonumber(generation or 0) == head.gen and count + 1 or 1
  if count > UNMATCHED_MAX then
    return
  end
  redis.call('HSET', head_key, 'unmatched', text(head.gen) .. ':' .. count)
  return 'unmatched', cjson.encode({
    presented = not is_verified and command.presented or nil,
    precondition = not is_verified and command.precondition or nil,
    reason = command.reason, entity = command.entity, user = '',
  })
end

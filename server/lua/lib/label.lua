-- The label index: for each label, a sorted set of this partition's session ids by creation time.
-- A record stores the digest of its label in `label`, and its entry is deleted together with it.

-- luacheck: read globals prefix text

-- Adds a session to the index. `expires_at` is the TTL of its record. The set expires with its last
-- record, because an older release deletes records without updating the index.
local function add_label(s, label, expires_at)
  local key = prefix .. 'l:' .. label
  redis.call('ZADD', key, text(s.created), s.id)
  -- GT alone would leave a new key without a TTL.
  if redis.call('PEXPIREAT', key, expires_at, 'NX') == 0 then
    redis.call('PEXPIREAT', key, expires_at, 'GT')
  end
end

-- Removes a session from the index. Call it before deleting the record.
local function remove_label(s)
  local label = redis.call('HGET', s.key, 'label')
  if label then
    redis.call('ZREM', prefix .. 'l:' .. label, s.id)
  end
end

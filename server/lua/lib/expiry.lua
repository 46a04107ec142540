-- Writes an expiry for good. It has no event, as clients know the deadlines. But an id
-- that left the index without an end would be revoked by a later cutoff of its subject,
-- and expired again once that cutoff is dropped.
--
-- Expiries have an audit trail of their own, of `command.audit_max` entries: they push out no change.
local function settle_expiry(s, e, until_ms)
  s.state = 'E'
  redis.call('HSET', s.key, 'state', 'E', 'end_outcome', e.outcome, 'end_at', text(e.at))
  redis.call('HINCRBY', head_key, 'expired', 1)
  unindex(s.id, s.subject)
  unqueue(counted_member(s), s.tenant, s)
  redis.call('ZADD', prefix .. 'x', text(until_ms), deadlines_member(s))
  local v = redis.call('HMGET', s.key, 'tenant_id', 'subject_id')
  append_audit(v[2] and 'expired' or 'routine_expired', command.audit_max, {
    id = s.id .. '.expiry', method = 'expiry', tenant = v[1], subject = v[2], session = s.id,
    admin = e.outcome == 'expired-idle' and 'EXPIRED_IDLE' or 'EXPIRED_ABSOLUTE',
  })
  conclude(s, e)
end

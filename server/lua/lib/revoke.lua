-- Revokes one session: its event, then its end.
--
-- `cause` is { reason, entity, user, successor }. Returns the end as `judge` does.
local function revoke(s, cause, event_id)
  local v = s.retention and { s.tenant_id, s.subject_id, s.retention }
    or redis.call('HMGET', s.key, 'tenant_id', 'subject_id', 'retention')
  local revision = append({
    'id', event_id, 'kind', 'revoked', 'on', 'session', 'session', s.id,
    'tenant', v[1], 'reason', cause.reason, 'entity', cause.entity,
  })
  audit({
    id = event_id, tenant = v[1], subject = v[2], session = s.id,
    reason = cause.reason, entity = cause.entity, rev = revision,
  })
  local e = {
    outcome = cause.reason == 'replaced' and 'rotated' or 'revoked',
    reason = cause.reason, at = now, entity = cause.entity, user = cause.user or '',
    revision = revision, successor = cause.successor,
  }
  settle(s, e, v[3])
  return e
end

-- Without arguments, reads the epoch. With two, sets it to the second if it still equals the first. Also replies
-- "done" if it already equals the second, so a late or repeated call changes nothing.
--
-- KEYS: the streams chain, log, refused, state; the fields.
-- ARGV: nothing; or the epoch that was found, '-' for none or '+' and its bytes, and the next one.
-- Returns {'found', epoch, whether the store holds anything else}, {'done'}, {'type', key, type}.

for key, expected in ipairs({ 'stream', 'stream', 'stream', 'stream', 'hash' }) do
  local found = redis.call('TYPE', KEYS[key]).ok
  if found ~= 'none' and found ~= expected then
    return { 'type', tostring(key), found }
  end
end

local stored = redis.call('HGET', KEYS[5], 'epoch')
if #ARGV == 2 then
  -- Write an equal epoch again: the server may have loaded it from a log (AOF) whose last sync never happened.
  if stored == ARGV[2] or (stored and '+' .. stored or '-') == ARGV[1] then
    local reply = redis.pcall('HSET', KEYS[5], 'epoch', ARGV[2])
    if type(reply) == 'table' and reply.err then
      return reply
    end
    return { 'done' }
  end
end

local used = redis.call('HEXISTS', KEYS[5], 'head') + redis.call('HEXISTS', KEYS[5], 'identity')
for stream = 1, 4 do
  used = used + redis.call('XLEN', KEYS[stream])
end
return { 'found', stored, used > 0 and 'used' or 'new' }

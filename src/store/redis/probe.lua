-- Sends the replicas a write that leaves nothing behind. The server's own log does not get it.
--
-- KEYS: a key that no store uses.

redis.set_repl(redis.REPL_REPLICA)
redis.call('HSET', KEYS[1], 'probe', '')
redis.call('HDEL', KEYS[1], 'probe')
return 0

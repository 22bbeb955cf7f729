#!/usr/bin/python3
"""Print each event of a channel exactly once, while members fail.

    ./listen.py store.ConfigMap.shop "$revision" 'host=a,b,c dbname=postgres'

The revision is that of a list, or of store.barrier().  The role needs store.grant_read().
"""

import select
import sys
import time
from contextlib import closing

import psycopg2
from failover import is_transient, members

channel, after, dsn = sys.argv[1:]
for address in members(dsn):
    try:
        with closing(psycopg2.connect(address)) as member:
            member.autocommit = True
            member.cursor().execute("CALL store.listen(%s, %s)", (channel, after))
            # A member that is current sends a bookmark every second.
            while member.notifies or select.select([member], [], [], 5)[0]:
                for heard in member.notifies:
                    if heard.channel == channel:
                        print(heard.payload, flush=True)
                    after = heard.payload
                member.notifies.clear()
                member.poll()
    except psycopg2.Error as error:
        print(str(error).strip(), file=sys.stderr)
        if not is_transient(error):
            sys.exit(1)
    time.sleep(0.2)

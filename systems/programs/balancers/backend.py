"""Applies each call that it receives to its ledger, also one that it has seen before: backend.py ADDRESS FOLDER NAME."""

import sys
from service import Log, Server

PAGE = 500

address, folder, name = sys.argv[1:]
log = Log(folder + "/ledger")


def call(id, steps):
    [(_, amount)] = steps
    log.append([id, 0, "do", amount])
    return dict(id=id, backend=name)


def ledger(start):
    return log.entries[start : start + PAGE]


Server((address, 8000), call=call, ledger=ledger).serve_forever()

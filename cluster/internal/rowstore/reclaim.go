package rowstore

import "github.com/syllecta/syllecta/fsm/store"

func (d *DB) reclaimLater(r store.Range) {}

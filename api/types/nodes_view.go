package types

// LacksBackups reports whether it is certain that no member makes scheduled backups. It returns false if a member has not
// reported whether it makes them. It also returns false while a member is unreachable, because that member may come back
// with other settings.
func (c *Cluster) LacksBackups() bool {
	for _, n := range c.Nodes {
		known := n.Reachable && n.NodeReport != nil && n.SchedulesBackups != nil
		if !known || *n.SchedulesBackups {
			return false
		}
	}
	return len(c.Nodes) > 0
}

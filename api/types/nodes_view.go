package types

// LacksBackups reports whether it is certain that no member makes scheduled backups. It is false while a member is unreachable, because
// that member may return with other settings, and if a member's report leaves the question open.
func (c *Cluster) LacksBackups() bool {
	for _, n := range c.Nodes {
		known := n.Reachable && n.NodeReport != nil && n.SchedulesBackups != nil
		if !known || *n.SchedulesBackups {
			return false
		}
	}
	return len(c.Nodes) > 0
}

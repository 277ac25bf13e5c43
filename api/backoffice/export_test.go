package backoffice

// Patterns returns the method and the path of each page.
func Patterns() (all []string) {
	for i := range pages {
		all = append(all, pages[i].pattern)
	}
	return all
}

// SourceActions has the values of {action} as its keys.
var SourceActions = sourceActions

package input

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

const day = 24 * time.Hour

var (
	errNoDuration = errors.New("it is not a duration such as 90s, 15m, 12h or 7d")
	errNoUnit     = errors.New("a number needs a unit: s, m, h, d or w")
	errNoTime     = errors.New("it is not a time such as 2026-12-25, 2026-12-25 10:00, 2026-12-25T10:00:00+01:00 or 1h ago")

	durationPart = regexp.MustCompile(`^([\d.][\d.,_]*) ?(\pL*)(?:,? (?:and )?)?`)
)

// Duration parses a length of time. It accepts the syntax of time.ParseDuration, and also 7d, 1d12h, 2w or
// "1 hour 30 min". A day has 24 hours, and a year 365 days.
func Duration(text string) (time.Duration, error) {
	text = normalize(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}

	rest, negative := strings.CutPrefix(text, "-")
	if rest == "" {
		return 0, errNoDuration
	}
	var sum, previousUnit time.Duration
	for rest != "" {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil {
			return 0, errNoDuration
		}
		d, unit, err := durationOf(part[1], part[2])
		if err != nil {
			return 0, err
		}

		sum += d
		if sum < 0 {
			return 0, errTooLarge
		}
		if previousUnit != 0 && unit >= previousUnit { // "5 s 10 min" is a list without its commas
			return 0, errors.New("it could be one duration or several; put the largest unit first, " +
				"or separate the items of a list with commas")
		}
		previousUnit = unit
		rest = rest[len(part[0]):]
	}

	if negative {
		sum = -sum
	}
	return sum, nil
}

// durationOf parses one part of a duration, such as "1.5" and "h". It also returns the length of the unit.
func durationOf(digits, unitName string) (d, unit time.Duration, err error) {
	if strings.Contains(digits, ",") {
		return 0, 0, errComma
	}
	n, ok := new(big.Rat).SetString(groupMarks.Replace(digits))
	if !ok {
		return 0, 0, errNoDuration
	}
	if unit, err = durationUnit(unitName); err != nil {
		return 0, 0, err
	}
	nanoseconds, err := times(n, int64(unit))
	return time.Duration(nanoseconds), unit, err
}

func durationUnit(name string) (time.Duration, error) {
	if name == "M" {
		return 0, errors.New("a capital M could mean minutes or months; use m for minutes, or days such as 30d")
	}
	switch strings.ToLower(name) {
	case "ms", "msec", "millisecond", "milliseconds":
		return time.Millisecond, nil
	case "s", "sec", "secs", "second", "seconds":
		return time.Second, nil
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute, nil
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour, nil
	case "d", "day", "days":
		return day, nil
	case "w", "week", "weeks":
		return 7 * day, nil
	case "y", "year", "years":
		return 365 * day, nil
	case "mo", "month", "months":
		return 0, errors.New("months vary in length; use days, such as 30d")
	case "":
		return 0, errNoUnit
	}
	return 0, errNoDuration
}

var (
	dayFirstOrSecond = regexp.MustCompile(`^\d{1,2}[/.-]\d{1,2}[/.-](\d{2}|\d{4})\b`)
	// The groups of dayAndClock are the date, the time of day, the UTC offset and the abbreviation of the zone.
	dayAndClock = regexp.MustCompile(`^(\d{4}[/.-]\d\d?[/.-]\d\d?|\d\d? [A-Z]{3,9} \d{4}|[A-Z]{3,9} \d\d?, \d{4})` +
		`(?:(?:T|,? )(\d\d?:\d\d(?::\d\d(?:\.\d+)?)?(?: ?[AP]M)?) ?(?:(?:UTC|GMT)?([+-](?:[01]\d|2[0-3])(?::?[0-5]\d)?))? ?([A-Z]{1,5})?)?$`)

	dayLayouts   = []string{"2006-1-2", "2006/1/2", "2006.1.2", "2 Jan 2006", "2 January 2006", "Jan 2, 2006", "January 2, 2006"}
	clockLayouts = []string{"15:04", "15:04:05", "3:04PM", "3:04:05PM"}
)

// Day parses a day without a time, such as 2026-12-25, 25 Dec 2026, today or yesterday, and returns its start in zone.
func Day(text string, zone *time.Location, now time.Time) (time.Time, error) {
	text = normalize(text)
	date, ok := parseAny(dayLayouts, text)
	namedDays := map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}
	if offset, named := namedDays[strings.ToLower(text)]; named {
		year, month, today := now.In(zone).Date()
		date = time.Date(year, month, today+offset, 0, 0, 0, 0, time.UTC)
		ok = true
	}
	switch {
	case dayFirstOrSecond.MatchString(text):
		return time.Time{}, errors.New("the order of day and month is ambiguous; put the year first, as in 2026-12-25")
	case !ok:
		return time.Time{}, errors.New("it is not a valid date such as 2026-12-25")
	}
	start := inZone(date, zone)
	if start.Day() != date.Day() { // a change of the clocks skips this midnight
		_, start = start.ZoneBounds()
	}
	return start, nil
}

// Time parses an instant: a [Day], a day with a time (2026-12-25 10:00, or with T), or RFC 3339. A text without its own zone
// is read in zone. Time also accepts "now", "in 1h" and "1h ago". Both 1h and -1h are short for "1h ago".
func Time(text string, zone *time.Location, now time.Time) (time.Time, error) {
	text = normalize(text)
	if start, err := Day(text, zone, now); err == nil || dayFirstOrSecond.MatchString(text) {
		return start, err
	}
	parts := dayAndClock.FindStringSubmatch(strings.ToUpper(text))
	if parts == nil {
		return relative(text, now)
	}
	date, err := Day(parts[1], time.UTC, now)
	if err != nil {
		return time.Time{}, err
	}
	clock, ok := parseAny(clockLayouts, strings.ReplaceAll(parts[2], " ", ""))
	if !ok {
		return time.Time{}, errors.New("the time of day must be from 00:00 to 23:59")
	}
	wall := clock.AddDate(date.Year(), int(date.Month())-1, date.Day()-1)
	switch offset, name := parts[3], parts[4]; {
	case offset != "":
		at, _ := parseAny([]string{"-07:00", "-0700", "-07"}, offset) // cannot fail, because dayAndClock matches only these forms
		_, seconds := at.Zone()
		return inZone(wall, time.FixedZone("", seconds)), nil
	case name == "Z" || name == "UTC" || name == "GMT":
		return wall, nil
	default:
		return resolveWallTime(zone, wall, name)
	}
}

// resolveWallTime returns the instant at which the clocks of a zone show the date and time in the parameter wall. Unless
// abbreviation is "", the zone must have that abbreviation at the instant. It is an error if there is no such instant, or if
// there are two.
func resolveWallTime(zone *time.Location, wall time.Time, abbreviation string) (time.Time, error) {
	var found time.Time
	for _, near := range []time.Time{wall.Add(-day), wall.Add(day)} { // the offsets before and after a change of the clocks
		name, offset := near.In(zone).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(zone)
		if _, actual := at.Zone(); actual != offset || cmp.Or(abbreviation, name) != name {
			continue
		}
		if !found.IsZero() && !found.Equal(at) {
			return time.Time{}, fmt.Errorf("that time occurs twice in the time zone %s, because of a clock change; "+
				"add an offset such as %s", zone, at.Format("-07:00"))
		}
		found = at
	}
	switch {
	case !found.IsZero():
		return found, nil
	case abbreviation != "":
		return time.Time{}, errors.New("time zone abbreviations are ambiguous; use UTC, or an offset such as +01:00")
	}
	return time.Time{}, fmt.Errorf("that time does not exist in the time zone %s, because of a clock change; "+
		"add an offset such as +01:00", zone)
}

// relative parses "now", or a duration before or after now.
func relative(text string, now time.Time) (time.Time, error) {
	if strings.EqualFold(text, "now") {
		return now, nil
	}
	length, ahead := strings.CutPrefix(text, "in ")
	if !ahead {
		length = strings.TrimPrefix(strings.TrimSuffix(text, " ago"), "-")
	}
	d, err := Duration(length)
	switch {
	case errors.Is(err, errNoDuration) || errors.Is(err, errNoUnit) || length == "0" || d < 0:
		return time.Time{}, errNoTime
	case err != nil:
		return time.Time{}, err
	case ahead || strings.HasPrefix(text, "+"):
		return now.Add(d), nil
	}
	return now.Add(-d), nil
}

func parseAny(layouts []string, text string) (time.Time, bool) {
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

func inZone(wall time.Time, zone *time.Location) time.Time {
	return time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), wall.Second(), wall.Nanosecond(), zone)
}

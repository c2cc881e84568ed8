// The specification of a group of keys across shards. See Step in groups.ts.
package main

import (
	"log"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"
)

const (
	// Servers count time in milliseconds.
	earlyExpiryUs = 2_000
	// A write may be acknowledged just before its time to live starts.
	lateExpiryUs = 500_000
	missing      = "0"
	// Starts the name under which a group notes that the first write of a pipeline has run.
	leadPrefix = "#"
)

// lifetime is shared by the keys that one operation has given a time to live. They expire at one instant in this period.
type lifetime struct {
	owner                string
	earliestUs, latestUs int64
}

// entry is a string, or a list with commas between its elements.
type entry struct {
	value string
	lifetime
}

// group has the keys that exist.
type group map[string]entry

func (keys group) get(key string) string {
	if found, exists := keys[key]; exists {
		return found.value
	}
	return missing
}

func (keys group) push(key, element string) {
	if found, exists := keys[key]; exists {
		element = found.value + "," + element
	}
	keys[key] = entry{value: element}
}

func (keys group) pop(key string) string {
	element, rest, hasMore := strings.Cut(keys.get(key), ",")
	delete(keys, key)
	if hasMore {
		keys[key] = entry{value: rest}
	}
	return element
}

// listSurvivors returns each set of keys that expiry and eviction may have left for an operation.
func listSurvivors(before group, op operation) []group {
	states := []group{before}
	for key, found := range before {
		mayExpire := found.owner != "" && found.earliestUs <= op.EndedUs
		if !mayExpire && !op.MayEvict {
			continue
		}
		var next []group
		for _, state := range states {
			if _, exists := state[key]; !exists {
				next = append(next, state)
				continue
			}
			if !mayExpire || op.StartedUs <= found.latestUs {
				next = append(next, state)
			}
			without := maps.Clone(state)
			maps.DeleteFunc(without, func(other string, each entry) bool {
				return other == key || (mayExpire && each.lifetime == found.lifetime)
			})
			next = append(next, without)
		}
		states = next
	}
	return states
}

// runSteps returns the reply and the keys after an operation, or nil if it cannot run yet.
func runSteps(before group, op operation) (string, group) {
	keys, words := maps.Clone(before), []string{}
	for _, step := range op.Steps {
		key := step[len(step)-1]
		if len(step) > 1 {
			key = step[1]
		}
		switch step[0] {
		case "get":
			words = append(words, keys.get(key))
		case "set":
			keys[key] = entry{value: step[2]}
		case "update":
			keys[key] = entry{step[2], keys[key].lifetime}
		case "set-expiring":
			ttlMs, err := strconv.ParseInt(step[3], 10, 64)
			check(err)
			keys[key] = entry{step[2], lifetime{step[2], op.StartedUs + 1000*ttlMs - earlyExpiryUs, op.EndedUs + 1000*ttlMs + lateExpiryUs}}
		case "expect":
			if keys.get(key) != step[2] {
				return "failed", before
			}
		case "del":
			count := len(keys)
			maps.DeleteFunc(keys, func(each string, _ entry) bool { return slices.Contains(step[1:], each) })
			words = append(words, strconv.Itoa(count-len(keys)))
		case "rename":
			word := missing
			if found, exists := keys[key]; exists {
				word, keys[step[2]] = "OK", found
				delete(keys, key)
			}
			words = append(words, word)
		case "push":
			keys.push(key, step[2])
		case "move":
			element := keys.pop(key)
			if element != missing {
				keys.push(step[2], element)
			}
			words = append(words, element)
		case "count":
			words = append(words, strconv.Itoa(len(keys)))
		case "flush":
			clear(keys)
		// Of a pipeline that has failed, either write may have run alone.
		case "lead":
			if op.Reply != nil {
				keys[leadPrefix+key] = entry{}
			}
		case "follow":
			if _, hasLed := keys[leadPrefix+key]; !hasLed && op.Reply != nil {
				return "", nil
			}
			delete(keys, leadPrefix+key)
		default:
			log.Fatalf("unknown step: %q", step[0])
		}
	}
	return strings.Join(words, " "), keys
}

func stepGroup(state, input, _ any) (states []any) {
	op := input.(operation)
	for _, before := range listSurvivors(state.(group), op) {
		if reply, after := runSteps(before, op); after != nil && (op.Reply == nil || *op.Reply == reply) {
			states = append(states, after)
		}
	}
	return states
}

var groupModel = (&porcupine.NondeterministicModel{
	Init:                      func() []any { return []any{group{}} },
	Step:                      stepGroup,
	Equal:                     func(a, b any) bool { return maps.Equal(a.(group), b.(group)) },
	DescribeOperation:         describe,
	DescribeOperationMetadata: model.DescribeOperationMetadata,
}).ToModel()

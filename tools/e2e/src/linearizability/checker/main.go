// Checks a history of operations on keys with Porcupine, and prints the keys that are not linearizable, and those that
// it could not decide in time, as JSON. It writes a visualization of the first such key. A group of keys counts as one.
//
// Usage: checker HISTORY.json VISUALIZATION.html
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeoutPerKey = 60 * time.Second

// operation is the Operation of workload.ts, or the GroupOperation of groups.ts.
type operation struct {
	Client, Form, Kind, Key, Expected, Value string
	Steps                                    [][]string
	Reply                                    *string
	StartedUs, EndedUs                       int64
	MayEvict                                 bool
}

// step is the specification of a key, which is a register, a counter or a compare-and-set cell. A missing key is "0".
func step(state, input, _ any) (bool, any) {
	current, op := state.(string), input.(operation)
	reply, next := current, current
	switch op.Kind {
	case "read":
	case "set":
		reply, next = "OK", op.Value
	case "increment":
		count, err := strconv.Atoi(current)
		check(err)
		next = strconv.Itoa(count + 1)
		reply = next
	case "compare-and-set":
		reply = "0"
		if current == op.Expected {
			reply, next = "1", op.Value
		}
	default:
		log.Fatalf("unknown kind of operation: %q", op.Kind)
	}
	return op.Reply == nil || *op.Reply == reply, next
}

func describe(input, _ any) string {
	op, reply := input.(operation), "unknown"
	if op.Reply != nil {
		reply = *op.Reply
	}
	if op.Kind == "group" {
		return fmt.Sprintf("%s %v -> %s", op.Form, op.Steps, reply)
	}
	return fmt.Sprintf("%s %s %s -> %s", op.Form, op.Expected, op.Value, reply)
}

var model = porcupine.Model{
	Init:                      func() any { return "0" },
	Step:                      step,
	DescribeOperation:         describe,
	DescribeOperationMetadata: func(client any) string { return client.(string) },
}

// dropImpliedReads keeps two reads of each value: the first to end and the last to start. A key never returns to an
// earlier value, so if it had the value during those two, it had it during all others. Without this, a pause in which
// 30 reads overlap makes Porcupine try every subset of them.
func dropImpliedReads(operations []operation) []operation {
	first, last := map[[2]string]operation{}, map[[2]string]operation{}
	for _, op := range operations {
		if op.Kind != "read" {
			continue
		}
		value := [2]string{op.Key, *op.Reply}
		if other, exists := first[value]; !exists || op.EndedUs < other.EndedUs {
			first[value] = op
		}
		if op.StartedUs > last[value].StartedUs {
			last[value] = op
		}
	}
	return slices.DeleteFunc(operations, func(op operation) bool {
		// Each operation has its own Reply, so that pointer identifies it.
		return op.Kind == "read" && op.Reply != first[[2]string{op.Key, *op.Reply}].Reply && op.Reply != last[[2]string{op.Key, *op.Reply}].Reply
	})
}

// splitByKey returns the keys in order of appearance, and their histories. Linearizability is a local property, so each
// can be checked alone.
func splitByKey(operations []operation) (keys []string, histories map[string][]porcupine.Operation) {
	var endUs int64
	for _, op := range operations {
		endUs = max(endUs, op.EndedUs)
	}
	histories = map[string][]porcupine.Operation{}
	rows := map[string]int{}
	for _, op := range operations {
		if histories[op.Key] == nil {
			keys = append(keys, op.Key)
		}
		row := op.Client
		// A failed write may take effect at any later time. After all other operations, that is the same as never.
		if op.Reply == nil {
			op.EndedUs, row = endUs+1, fmt.Sprint(op.Client, op.StartedUs)
		}
		if _, exists := rows[row]; !exists {
			rows[row] = len(rows)
		}
		histories[op.Key] = append(histories[op.Key], porcupine.Operation{
			ClientId: rows[row], Input: op, Call: op.StartedUs, Return: op.EndedUs, Metadata: op.Client,
		})
	}
	return keys, histories
}

func main() {
	text, err := os.ReadFile(os.Args[1])
	check(err)
	var operations []operation
	check(json.Unmarshal(text, &operations))
	keys, histories := splitByKey(dropImpliedReads(operations))
	illegal, undecided := []string{}, []string{}
	for _, key := range keys {
		model := model
		if histories[key][0].Input.(operation).Kind == "group" {
			model = groupModel
		}
		result, info := porcupine.CheckOperationsVerbose(model, histories[key], timeoutPerKey)
		if result == porcupine.Ok {
			continue
		}
		if result == porcupine.Illegal {
			illegal = append(illegal, key)
		} else {
			undecided = append(undecided, key)
		}
		if len(illegal)+len(undecided) == 1 {
			check(porcupine.VisualizePath(model, info, os.Args[2]))
		}
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string][]string{"illegal": illegal, "undecided": undecided}))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Command quantity prints generated inputs with their values according to
// k8s.io/apimachinery, separated by a tab. compare.pl checks store.quantity against them.
package main

import (
	"flag"
	"fmt"
	"math/rand"
	"regexp"

	"k8s.io/apimachinery/pkg/api/resource"
)

var suffixes = []string{
	"", "n", "u", "m", "k", "M", "G", "T", "P", "E", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei",
}

// store.quantity refuses these exponents, on which apimachinery can take minutes.
var hugeExponent = regexp.MustCompile(`[eE][+-]?0*[1-9][0-9]{3}`)

func word(random *rand.Rand, alphabet string, maxLength int) string {
	letters := make([]byte, random.Intn(maxLength+1))
	for i := range letters {
		letters[i] = alphabet[random.Intn(len(alphabet))]
	}
	return string(letters)
}

func generate(random *rand.Rand) string {
	digits := func() string { return word(random, "000123456789", random.Intn(24)) }
	text := word(random, "+-", 1) + digits() + word(random, ".", 1) + digits()
	if random.Intn(4) == 0 {
		text += word(random, "eE", 1) + word(random, "+-", 1) + word(random, "0123456789", 3)
	} else {
		text += suffixes[random.Intn(len(suffixes))]
	}
	if random.Intn(4) == 0 {
		at := random.Intn(len(text) + 1)
		text = text[:at] + word(random, "+-.eEiKkmMx_ 1", 2) + text[at:]
	}
	return text
}

func main() {
	seed := flag.Int64("seed", 1, "random seed")
	count := flag.Int("count", 100000, "number of inputs")
	flag.Parse()

	random := rand.New(rand.NewSource(*seed))
	for printed := 0; printed < *count; {
		text := generate(random)
		if hugeExponent.MatchString(text) {
			continue
		}
		value := `\N`
		if quantity, err := resource.ParseQuantity(text); err == nil {
			value = quantity.AsDec().String()
		}
		fmt.Printf("%s\t%s\n", text, value)
		printed++
	}
}

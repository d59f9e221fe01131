package nodeinfo

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// CompareKernels orders two releases of Linux, such as 6.12.0-55.9.1.el10_0.x86_64, by their leading numbers.
func CompareKernels(a, b string) int { return slices.Compare(kernelNumbers(a), kernelNumbers(b)) }

var leadingNumbers = regexp.MustCompile(`^\d+([.-]\d+)*`)

func kernelNumbers(release string) (list []int) {
	for part := range strings.SplitSeq(strings.ReplaceAll(leadingNumbers.FindString(release), "-", "."), ".") {
		number, _ := strconv.Atoi(part)
		list = append(list, number)
	}
	return list
}

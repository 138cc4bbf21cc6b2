// Package suite runs the unmodified conformance suite of Gateway API. See the script `run`.
package suite

import (
	"testing"

	"sigs.k8s.io/gateway-api/conformance"
)

func TestConformance(t *testing.T) {
	conformance.RunConformance(t)
}

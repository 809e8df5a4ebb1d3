// Package helm follows docs/operate/kubernetes.md with the chart in deploy/helm, on the Kubernetes cluster of integration/kit/kubernetes. A checked load
// writes records throughout each test.
package helm

// Renders a Helm chart as `helm template` does, since Debian has no Helm. It knows what our chart uses.
//
//	GO111MODULE=off GOPATH=/usr/share/gocode go run render.go CHART [VALUES.yaml [TEMPLATE]]
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig"
	"sigs.k8s.io/yaml"
)

func read(path string) map[string]any {
	values := map[string]any{}
	text, err := os.ReadFile(path)
	if err == nil {
		err = yaml.UnmarshalStrict(text, &values)
	}
	if err != nil {
		log.Fatalf("%s: %v", path, err)
	}
	return values
}

func merge(into, from map[string]any) {
	for key, value := range from {
		old, isMap := into[key].(map[string]any)
		if new, ok := value.(map[string]any); ok && isMap {
			merge(old, new)
		} else {
			into[key] = value
		}
	}
}

func render(templates *template.Template, name string, data any) string {
	var out strings.Builder
	if err := templates.ExecuteTemplate(&out, name, data); err != nil {
		log.Fatal(err)
	}
	return out.String()
}

func main() {
	log.SetFlags(0)
	if len(os.Args) < 2 {
		log.Fatal("Usage: render CHART [VALUES.yaml [TEMPLATE]]")
	}
	chart, wanted := os.Args[1], "*.yaml"
	about, values := read(filepath.Join(chart, "Chart.yaml")), read(filepath.Join(chart, "values.yaml"))
	if len(os.Args) > 2 {
		merge(values, read(os.Args[2]))
	}
	if len(os.Args) > 3 {
		wanted = os.Args[3]
	}
	data := map[string]any{
		"Values":  values,
		"Chart":   map[string]any{"Name": about["name"], "Version": about["version"], "AppVersion": about["appVersion"]},
		"Release": map[string]any{"Name": about["name"], "Namespace": "default"},
	}

	templates := template.New("chart").Option("missingkey=zero").Funcs(sprig.TxtFuncMap())
	templates.Funcs(template.FuncMap{
		"include": func(name string, data any) string { return render(templates, name, data) },
		"required": func(message string, value any) (any, error) {
			if value == nil || value == "" {
				return nil, errors.New(message)
			}
			return value, nil
		},
		"toYaml": func(value any) (string, error) {
			text, err := yaml.Marshal(value)
			return strings.TrimSuffix(string(text), "\n"), err
		},
	})
	template.Must(templates.ParseGlob(filepath.Join(chart, "templates", "*")))
	paths, _ := filepath.Glob(filepath.Join(chart, "templates", wanted))
	for _, path := range paths {
		if text := strings.TrimSpace(render(templates, filepath.Base(path), data)); text != "" {
			if wanted == "*.yaml" {
				fmt.Println("---")
			}
			fmt.Println(text)
		}
	}
}

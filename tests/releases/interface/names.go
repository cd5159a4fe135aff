// names DIRECTORY: the exported names of the Go package there, with their types.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"strings"
)

func typesOf(fields *ast.FieldList) (found []string) {
	if fields == nil {
		return nil
	}
	for _, field := range fields.List {
		for i := 0; i == 0 || i < len(field.Names); i++ {
			found = append(found, typeOf(field.Type))
		}
	}
	return found
}

// Without the names of parameters, which may change.
func typeOf(expression ast.Expr) string {
	if function, ok := expression.(*ast.FuncType); ok {
		return fmt.Sprint("func", typesOf(function.Params), typesOf(function.Results))
	}
	return types.ExprString(expression)
}

func describe(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.FuncDecl:
		if node.Recv == nil || ast.IsExported(strings.TrimPrefix(typesOf(node.Recv)[0], "*")) {
			fmt.Println(typesOf(node.Recv), node.Name, typeOf(node.Type))
		}
	case *ast.ValueSpec:
		for _, name := range node.Names {
			fmt.Println("value", name)
		}
	case *ast.TypeSpec:
		fmt.Println("type", node.Name)
		if structure, ok := node.Type.(*ast.StructType); ok {
			for _, field := range structure.Fields.List {
				for _, name := range field.Names {
					fmt.Printf("field %s.%s %s\n", node.Name, name, typeOf(field.Type))
				}
			}
		}
	default:
		return true
	}
	return false
}

func main() {
	packages, err := parser.ParseDir(token.NewFileSet(), os.Args[1], nil, 0)
	if err != nil {
		log.Fatal(err)
	}
	ast.PackageExports(packages["fencelock"])
	ast.Inspect(packages["fencelock"], describe)
}

// main STORE ADDRESS ID TOKEN: pays an invoice with a recipe for Go. recipes.py adds the code from the page.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	_ "github.com/aws/aws-sdk-go-v2/feature/dynamodb/attributevalue" // keeps the recipe's module in go.mod
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

func pay(ctx context.Context, store, address, id string, token uint64) error {
	if store == "mongodb" {
		client, err := mongo.Connect(options.Client().ApplyURI(address))
		if err != nil {
			return err
		}
		return payInMongoDB(ctx, client.Database("payouts").Collection("invoices"), id, token)
	}
	credentials := aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}, nil
	})
	client := dynamodb.New(dynamodb.Options{BaseEndpoint: &address, Region: "us-east-1", Credentials: credentials})
	return payInDynamoDB(ctx, client, id, token)
}

// afterClaim lets the test act between the claim and the write.
func afterClaim() {
	fmt.Println("claimed")
	_, _ = fmt.Scanln()
}

func main() {
	token, err := strconv.ParseUint(os.Args[4], 10, 64)
	if err == nil {
		err = pay(context.Background(), os.Args[1], os.Args[2], os.Args[3], token)
	}
	if err != nil {
		log.Fatal(err)
	}
}

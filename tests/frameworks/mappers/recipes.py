"""The recipes for mappers in Node.js, Go and Java, each beside a model without the fence's fields."""
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from fence.stores import store_dynamodb, store_mongodb, texts
from fence.stores.suite import invoices
from frameworks.go.building import go
from frameworks.installing import installed, node_modules
from frameworks.java.maven import DEPENDENCY_PLUGIN, FRUGAL, MAVEN, build

HERE = pathlib.Path(__file__).resolve().parent
OLD, NEW = 2 ** 53 - 2, 2 ** 53 - 1
NODE = """const [, address, id, token] = process.argv;
%s
const afterClaim = () => new Promise((resolve) => { console.log("claimed"); process.stdin.once("data", resolve); });
%s
pay(id, { token: Number(token) }).then(() => process.exit());
"""
GO_IMPORTS = """package main
import ("context"; "fmt"
    "github.com/aws/aws-sdk-go-v2/aws"; "github.com/aws/aws-sdk-go-v2/feature/dynamodb/attributevalue"
    "github.com/aws/aws-sdk-go-v2/service/dynamodb"; "github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
    "go.mongodb.org/mongo-driver/v2/bson"; "go.mongodb.org/mongo-driver/v2/mongo"
    "go.mongodb.org/mongo-driver/v2/mongo/options")
"""
JAVA = """%s
public class Recipe {
%s
    static void afterClaim() {
        System.out.println("claimed");
        new java.util.Scanner(System.in).nextLine();
    }

    public static void main(String[] arguments) {
        String address = arguments[0], id = arguments[1];
        long token = Long.parseLong(arguments[2]);
        %s
    }
}
"""
go_programs = {}


def go_program(declares_fields):
    if declares_fields not in go_programs:
        directory = pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
        code = "".join(texts.examples(heading, "go", "examples/go/mappers.md")[0]
                       for heading in ("MongoDB's Go driver", "DynamoDB's Go SDK"))
        code = re.sub(r"\t(invoice\.\w+ = )", r"afterClaim(); \1", code)
        shutil.copytree(HERE, directory, dirs_exist_ok=True)
        if not declares_fields:
            code = re.sub(r'.*:"fencelock_.*`', "", code)
        (directory / "recipe.go").write_text(GO_IMPORTS + code)
        go(directory, "build", "-ldflags=-s", "-o", "program")
        go_programs[declares_fields] = directory / "program"
    return go_programs[declares_fields]


def class_path():
    def install(directory):
        shutil.copy(HERE / "pom.xml", directory)
        build(*MAVEN, f"{DEPENDENCY_PLUGIN}:build-classpath", "-Dmdep.outputFile=jars", cwd=directory)

    return (installed("java-mappers", [HERE / "pom.xml"], install) / "jars").read_text()


class Cases:
    def setUp(self):
        self.id_ = next(invoices)
        self.create()

    def pay(self, token, after_claim=lambda: None, declares_fields=True):
        """Returns whether the program succeeded."""
        command = [*self.command(declares_fields), self.address(), self.id_, str(token)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                              cwd=node_modules(HERE).parent) as program:
            if program.stdout.readline():
                after_claim()
            program.communicate("\n", timeout=120)
        return program.returncode == 0

    def test_it_pays_keeps_the_token_exactly_and_refuses_an_older_one(self):
        self.assertEqual((self.pay(NEW), self.stored()), (True, (True, NEW)))
        self.assertEqual((self.pay(OLD), self.stored()), (False, (True, NEW)))

    def test_an_overtaken_holder_pays_nothing(self):
        self.assertEqual((self.pay(OLD, self.overtake), self.stored()), (False, (False, NEW)))

    def test_an_unknown_or_deleted_invoice_is_neither_created_nor_paid(self):
        self.id_ = next(invoices)
        self.assertEqual((self.pay(NEW), self.record()), (False, None))
        self.create_empty()
        empty = self.record()
        self.assertEqual((self.pay(NEW), self.record()), (False, empty))

    def test_control_a_model_without_the_fields_keeps_no_token(self):
        self.pay(NEW, declares_fields=False)
        self.assertIsNone(self.stored()[1])


class MongoDB(Cases):
    store, replication = "mongodb", []
    setUpClass = classmethod(store_mongodb.MongoSuite.setUpClass.__func__)

    def address(self):
        return "mongodb://%s:%d/payouts" % self.db.client.address

    def create(self):
        self.db.invoices.insert_one({"_id": self.id_, "state": "open"})

    def create_empty(self):
        self.db.invoices.insert_one({"_id": self.id_, "fencelock_token": OLD})

    def overtake(self):
        self.db.invoices.update_one({"_id": self.id_}, {"$set": {"fencelock_token": NEW}})

    def record(self):
        return self.db.invoices.find_one(self.id_)

    def stored(self):
        document = self.record()
        return document["state"] == "paid", document.get("fencelock_token")


class DynamoDB(Cases):
    store = "dynamodb"
    setUpClass = classmethod(store_dynamodb.DynamoSuite.setUpClass.__func__)

    def address(self):
        return self.client.meta.endpoint_url

    def create(self):
        self.table.put_item(Item={"id": self.id_, "paid": False})

    def create_empty(self):
        self.table.put_item(Item={"id": self.id_, "fencelock_token": OLD})

    def overtake(self):
        self.table.put_item(Item={"id": self.id_, "paid": False, "fencelock_token": NEW})

    def record(self):
        return self.table.get_item(Key={"id": self.id_}, ConsistentRead=True).get("Item")

    def stored(self):
        item = self.record()
        return item["paid"], item.get("fencelock_token")


class InNode:
    def command(self, declares_fields):
        (code,) = texts.examples(type(self).__name__, "js", "examples/node/mappers.md")
        code = code.replace("  await Invoice.update", "  await afterClaim(); await Invoice.update")
        if not declares_fields:
            code = re.sub(r", fencelock_\w+: Number", "", code)
        return "node", "-e", NODE % (self.connect, code)


class InGo:
    def command(self, declares_fields):
        return go_program(declares_fields), self.store


class InJava:
    def command(self, declares_fields):
        (code,) = texts.examples(self.heading, "java", "examples/java/mappers.md")
        code = re.sub(r"    (invoice\.(state = |setPaid))", r"afterClaim(); \1", code)
        if not declares_fields:
            code = re.sub(r".*(@Field|[fF]encelockToken).*", "", code)
        source = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "Recipe.java")
        source.write_text(JAVA % (self.imports, code, self.main))
        build("javac", *(f"-J{option}" for option in FRUGAL), "-cp", class_path(), source)
        return "java", *FRUGAL, "-cp", f"{source.parent}:{class_path()}", "Recipe"


class Mongoose(InNode, MongoDB, unittest.TestCase):
    connect = 'const mongoose = require("mongoose"); mongoose.connect(address);'


class Dynamoose(InNode, DynamoDB, unittest.TestCase):
    connect = """const dynamoose = require("dynamoose");
        dynamoose.aws.ddb.set(new dynamoose.aws.ddb.DynamoDB({ endpoint: address, region: "us-east-1",
          defaultsMode: "legacy", credentials: { accessKeyId: "test", secretAccessKey: "test" } }));"""


class GoMongoDB(InGo, MongoDB, unittest.TestCase):
    pass


class GoDynamoDB(InGo, DynamoDB, unittest.TestCase):
    pass


class SpringData(InJava, MongoDB, unittest.TestCase):
    heading = "Spring Data MongoDB"
    imports = """import static org.springframework.data.mongodb.core.query.Criteria.where;
        import static org.springframework.data.mongodb.core.query.Query.query;
        import com.mongodb.client.MongoClients;
        import org.springframework.data.annotation.Id; import org.springframework.data.mongodb.core.*;
        import org.springframework.data.mongodb.core.mapping.*;
        import org.springframework.data.mongodb.core.query.Update;"""
    main = """try (var client = MongoClients.create(address + "?w=majority")) {
        pay(new MongoTemplate(client, "payouts"), id, token); }"""


class EnhancedClient(InJava, DynamoDB, unittest.TestCase):
    heading = "DynamoDB's enhanced client"
    imports = """import java.util.Map; import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
        import software.amazon.awssdk.enhanced.dynamodb.*; import software.amazon.awssdk.regions.Region;
        import software.amazon.awssdk.enhanced.dynamodb.mapper.annotations.*;
        import software.amazon.awssdk.services.dynamodb.*; import software.amazon.awssdk.services.dynamodb.model.*;"""
    main = """try (var client = DynamoDbClient.builder().endpointOverride(java.net.URI.create(address))
            .region(Region.US_EAST_1).credentialsProvider(() -> AwsBasicCredentials.create("test", "test")).build()) {
        var enhanced = DynamoDbEnhancedClient.builder().dynamoDbClient(client).build();
        pay(client, enhanced.table("invoices", TableSchema.fromBean(Invoice.class)), id, token); }"""


if __name__ == "__main__":
    unittest.main(verbosity=2)

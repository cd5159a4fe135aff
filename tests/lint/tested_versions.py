"""The manual's table of tested frameworks has the versions that the suite `frameworks` pins."""
import pathlib
import re
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
VERSION = r"(\d+(?:\.\d+)*)"
# For each language: its files in tests/frameworks, and the text before a pinned version.
FILES = {"Java": ["java/boot*/pom.xml", "java/tracing/pom.xml", "java/redis-locks/pom.xml"],
         "Python": ["python/requirements*.txt", "applications/python/requirements.txt", "moving/requirements.txt",
                    "../../clients/python/pyproject.toml"],
         "Go": ["go/go.mod", "go/building.py", "go/shop/db.go", "migrations/projects.py"],
         "Node.js": ["node/package.json", "node/runtime.py", "applications/node/package.json", "moving/package.json"]}
PINS = {
    "Java": {"JDK": "<java.version>", "Spring Boot, with Spring Data JPA": r"starter-parent</artifactId>\s*<version>",
             "Hibernate": "<hibernate.version>", "jOOQ": "<jooq.version>", "ShedLock": "<shedlock.version>",
             "MyBatis": "<mybatis.version>", "MyBatis-Spring": "<mybatis-spring.version>",
             "OpenTelemetry": "<opentelemetry.version>", "Redisson": "<redisson.version>",
             "Spring Integration": "<spring-integration.version>"},
    "Python": {"Python": 'requires-python = ">=', **{
        name: rf"(?im)^{name}(?:\[.*\])?=="
        for name in ("Django", "SQLAlchemy", "Alembic", "psycopg", "asyncpg", "FastAPI", "Celery", "APScheduler")},
        "OpenTelemetry": "opentelemetry-sdk==", "redis-py": "(?m)^redis==",
        "Django REST framework": "djangorestframework==", "django-tenants": "django-tenants=="},
    "Go": {"Go": 'GO = "go', "pgx": r"/pgx/v\d+ v", "sqlc": "sqlc v", "GORM": "/gorm v", "sqlx": "/sqlx v",
           "gocron": r"/gocron/v\d+ v", "goose": "/goose@v", "OpenTelemetry": "/otel/sdk v"},
    "Node.js": {"Node.js": "nodejs=", "Drizzle": '"drizzle-orm": "', "Prisma": '"@prisma/(?:client|orm-postgres)": "',
                "postgres.js": '(?:"postgres": "|npm:postgres@)', "NestJS": '"@nestjs/core": "',
                "MikroORM": '"@mikro-orm/core": "', **{
                    name: f'"{name.lower()}": "' for name in (
                        "Kysely", "TypeORM", "Sequelize", "Knex", "pg", "mysql2", "better-sqlite3", "node-cron")},
                "Next.js": '"next": "', "pnpm": '"pnpm": "', "OpenTelemetry": '"@opentelemetry/sdk-trace-node": "',
                "@vercel/nft": '"@vercel/nft": "', "Nitro": '"nitropack": "', "node-redlock (beta)": '"redlock": "'},
}


def pinned_rows():
    for language, pins in PINS.items():
        files = [file for pattern in FILES[language] for file in (ROOT / "tests/frameworks").glob(pattern)]
        text = "".join(f"{file.name}\n{file.read_text()}" for file in files)
        text = re.sub(r"(?m)^EARLIER_MAJORS = .*", "", text)  # ranges for FRAMEWORKS=newest, not pins
        for name, before in pins.items():
            versions = sorted(set(re.findall(before + VERSION, text)), key=lambda it: list(map(int, it.split("."))))
            yield f"| {language} | {name} | {', '.join(versions) or 'not pinned'} |"


class TestedVersions(unittest.TestCase):
    maxDiff = None

    def test_the_table_has_the_pinned_versions(self):
        rows = re.findall(r"^\|.*", (ROOT / "docs/reference/frameworks.md").read_text(), re.MULTILINE)
        self.assertEqual(rows[2:], list(pinned_rows()))


if __name__ == "__main__":
    unittest.main()

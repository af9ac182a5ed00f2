"""Django: makemigrations and migrate twice, the ORM, the admin site, inspectdb, and its own test database."""
import io
import os
import pathlib
import subprocess
import sys
import tempfile
from decimal import Decimal

SETTINGS = """
import os
SECRET_KEY, USE_TZ, ALLOWED_HOSTS, ROOT_URLCONF, STATIC_URL = "test", True, ["*"], "urls", "/static/"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}}
INSTALLED_APPS = ["django.contrib." + a for a in "admin auth contenttypes sessions messages postgres".split()] + ["shop"]
MIDDLEWARE = ["django.contrib.sessions.middleware.SessionMiddleware", "django.contrib.auth.middleware.AuthenticationMiddleware",
              "django.contrib.messages.middleware.MessageMiddleware"]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True, "OPTIONS": {"context_processors": [
    "django.contrib.auth.context_processors.auth", "django.contrib.messages.context_processors.messages",
    "django.template.context_processors.request"]}}]
"""

URLS = """
from django.contrib import admin
from django.urls import path
from shop.models import Author, Book
admin.site.register(Author, search_fields=["name"], date_hierarchy="joined", list_filter=["email"])
admin.site.register(Book)
urlpatterns = [path("admin/", admin.site.urls)]
"""

MODELS = """
import uuid
from django.contrib.postgres.fields import ArrayField
from django.contrib.postgres.indexes import BrinIndex, GinIndex
from django.db import models
from django.db.models import Q
from django.db.models.functions import Lower

class Author(models.Model):
    name = models.CharField(max_length=%(length)d, unique=True)
    email = models.EmailField(db_index=True, blank=True)
    joined = models.DateTimeField(auto_now_add=True)
    class Meta:
        indexes = [models.Index(Lower("name").desc(), name="author_lower"), BrinIndex(fields=["joined"], name="author_brin")]

class Tag(models.Model):
    id = models.%(key)s(primary_key=True)
    name = models.SlugField()

class Book(models.Model):
    key = models.UUIDField(default=uuid.uuid4)
    author = models.ForeignKey(Author, models.CASCADE, related_name="books")
    tags = models.ManyToManyField(Tag)
    title = models.%(title)s
    price = models.DecimalField(max_digits=%(digits)d, decimal_places=2, default=1)
    stock = models.PositiveIntegerField(default=0)
    data = models.JSONField(default=dict)
    words = ArrayField(models.CharField(max_length=20), default=list)
    loan = models.DurationField(null=True)
    origin = models.GenericIPAddressField(null=True)
    %(more)s
    class Meta:
        unique_together = [%(together)s]
        indexes = [GinIndex(fields=["data"], name="book_data"),
                   models.Index(fields=["-price"], include=["stock"], condition=Q(stock__gt=0), name="book_stocked")]
        constraints = [models.CheckConstraint(check=Q(price__gte=0), name="book_price"),
                       models.UniqueConstraint(fields=["key"], deferrable=models.Deferrable.DEFERRED, name="book_key")]
"""
FIRST = dict(length=40, key="AutoField", title="CharField(max_length=50, db_index=True)", digits=8, more="old = models.IntegerField(null=True)",
             together='("author", "title")')
SECOND = dict(length=80, key="BigAutoField", title="TextField(db_index=True)", digits=10, together="",
              more='editor = models.ForeignKey(Author, models.SET_NULL, null=True); draft = models.BooleanField(default=False)')

TESTS = """
from django.test import TestCase, TransactionTestCase
from shop.models import Author
class InTransaction(TestCase):
    def test(self):
        self.assertEqual(Author.objects.create(name="a").books.count(), 0)
class Flushed(TransactionTestCase):
    reset_sequences = True
    def test(self):
        self.assertEqual(Author.objects.create(name="a").pk, 1)
"""


def manage(*args):
    done = subprocess.run([sys.executable, "-m", "django", *args], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def command(*args, **options):
    from django.core.management import call_command
    out = io.StringIO()
    call_command(*args, stdout=out, **options)
    return out.getvalue()


def queries():
    from django.contrib.postgres.aggregates import ArrayAgg, StringAgg
    from django.contrib.postgres.search import SearchQuery, SearchRank, SearchVector
    from django.db import IntegrityError, transaction
    from django.db.models import Count, Exists, F, OuterRef, Q, Sum, Window
    from django.db.models.functions import Rank, TruncMonth
    from shop.models import Author, Book, Tag

    with transaction.atomic():
        ann = Author.objects.create(name="Ann")
        books = Book.objects.bulk_create(Book(author=ann, title=f"Running {i}", price=i, data={"n": i, "a": {"b": "c"}}, words=["x", str(i)],
                                              origin="10.0.0.1") for i in range(5))
        books[0].tags.add(Tag.objects.create(name="new"))
        try:
            with transaction.atomic():
                Author.objects.create(name="Ann")
            raise AssertionError("two authors have one name")
        except IntegrityError:
            pass
        Book.objects.select_for_update(of=["self"], skip_locked=True).select_related("author").first()
        Book.objects.filter(price__gt=2).update(stock=F("stock") + 2)
    try:
        with transaction.atomic():
            Book.objects.create(author_id=999, title="orphan")
        raise AssertionError("a book has no author")
    except IntegrityError:
        pass
    Book.objects.bulk_update(books[:2], ["price", "data"])
    assert Author.objects.update_or_create(name="Ann", defaults={"email": "ann@example.com"})[1] is False
    assert Book.objects.filter(data__a__b="c", data__contains={"n": 1}, data__has_key="n", words__overlap=["1"], words__len=2).count() == 1
    assert Book.objects.filter(title__iregex="^run", origin__startswith="10.", author__joined__week_day__gte=1).count() == 5
    assert Book.objects.aggregate(s=Sum("price", filter=Q(stock=2)), w=ArrayAgg("stock", distinct=True), t=StringAgg("author__name", "", distinct=True)) \
        == {"s": Decimal(7), "w": [0, 2], "t": "Ann"}
    assert [b.r for b in Book.objects.annotate(r=Window(Rank(), order_by=F("stock").desc())).order_by("price").iterator(2)] == [3, 3, 3, 1, 1]
    assert Author.objects.filter(Exists(Book.objects.filter(author=OuterRef("pk")))).annotate(m=TruncMonth("joined"), n=Count("books")).get().n == 5
    vector, query = SearchVector("title", config="english"), SearchQuery("runs", config="english")
    assert Book.objects.annotate(v=vector, r=SearchRank(vector, query)).filter(v=query).count() == 5
    assert Book.objects.explain()


def admin_site():
    from django.contrib.auth.models import User
    from django.test import Client
    from shop.models import Author, Book

    User.objects.create_superuser("root", password="secret")
    client = Client()
    assert client.post("/admin/login/", {"username": "root", "password": "secret"}).status_code == 302
    assert client.post("/admin/shop/author/add/", {"name": "Bob"}).status_code == 302
    assert b"Author object" in client.get("/admin/shop/author/?q=bo").content
    for page in ["", "auth/user/1/change/", "shop/book/", f"shop/book/{Book.objects.first().pk}/change/"]:
        assert client.get("/admin/" + page).status_code == 200, page
    assert client.post(f"/admin/shop/author/{Author.objects.get(name='Ann').pk}/delete/", {"post": "yes"}).status_code == 302
    assert not Book.objects.filter(author__name="Ann").exists()


with tempfile.TemporaryDirectory() as project:
    os.chdir(project)
    sys.path.insert(0, project)
    os.environ.update(DJANGO_SETTINGS_MODULE="settings", PYTHONPATH=project)
    os.makedirs("shop/migrations")
    for name, text in {"settings.py": SETTINGS, "urls.py": URLS, "shop/__init__.py": "", "shop/migrations/__init__.py": "",
                       "shop/models.py": MODELS % FIRST, "shop/tests.py": TESTS}.items():
        pathlib.Path(name).write_text(text)
    manage("makemigrations")
    manage("migrate")
    pathlib.Path("shop/models.py").write_text(MODELS % SECOND)

    import django
    from django.db import connection
    django.setup()
    with connection.cursor() as cursor:
        cursor.execute("""INSERT INTO shop_author (name, email, joined) VALUES ('Old', '', now());
            INSERT INTO shop_tag (name) VALUES ('old')""")
    command("makemigrations", interactive=False)
    command("migrate")
    assert "No migrations to apply" in command("migrate")
    queries()
    found = command("inspectdb", include_views=True)
    for line in ["author = models.ForeignKey(ShopAuthor", "data = models.JSONField()", "max_digits=10, decimal_places=2", "unique=True, max_length=80"]:
        assert line in found, f"no {line} in {found}"
    command("dumpdata", "shop", output="dump.json")
    command("loaddata", "dump.json")
    admin_site()
    command("flush", interactive=False)
    command("migrate", "shop", "zero")
    assert "Ran 2 tests" in manage("test", "--noinput")
    print("passed: Django", django.__version__)

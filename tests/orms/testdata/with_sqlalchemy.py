"""SQLAlchemy and Alembic: autogenerate must find a change once, and then nothing."""
import alembic
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata, produce_migrations, render_python_code
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql


def models(second):
    Base = orm.declarative_base()

    class Author(Base):
        __tablename__ = "author"
        __table_args__ = {"comment": "who writes"}
        id = sa.Column(sa.Integer, sa.Identity(start=10), primary_key=True)
        name = sa.Column(sa.String(80 if second else 40), nullable=False, unique=True, comment="in full")
        joined = sa.Column(sa.DateTime(timezone=True), server_default=sa.func.now())
        books = orm.relationship("Book", passive_deletes=True)

    class Book(Base):
        __tablename__ = "book"
        __table_args__ = (sa.Index("book_live", "author_id", "title", unique=True, postgresql_where=sa.text("state = 'live'")),
                          sa.Index("book_data", "data", postgresql_using="gin"), sa.CheckConstraint("price >= 0", name="book_price"))
        id = sa.Column(sa.BigInteger, primary_key=True)
        author_id = sa.Column(sa.ForeignKey("author.id", ondelete="CASCADE", deferrable=second or None), nullable=False)
        title = sa.Column(sa.Text, nullable=not second, index=second)
        state = sa.Column(sa.Enum("draft", "live", name="state"), server_default="draft")
        price = sa.Column(sa.Numeric(8, 2), server_default="0")
        gross = sa.Column(sa.Numeric, sa.Computed("price * 2"))
        data = sa.Column(postgresql.JSONB)
        words = sa.Column(postgresql.ARRAY(sa.Text))
        stock = sa.Column(sa.BigInteger if second else sa.Integer)
        if second:
            key = sa.Column(postgresql.UUID, server_default=sa.text("gen_random_uuid()"))
        else:
            old = sa.Column(sa.Interval)

    return Base.metadata, Author, Book


def migrate(metadata):
    with engine.begin() as conn:
        context = MigrationContext.configure(conn, opts={"compare_type": True, "compare_server_default": True})
        code = render_python_code(produce_migrations(context, metadata).upgrade_ops)
        assert "op." in code, code
        exec("if True:\n    " + code, {"op": Operations(context), "sa": sa, "Text": sa.Text, "postgresql": postgresql})
    with engine.begin() as conn:
        left = compare_metadata(MigrationContext.configure(conn, opts={"compare_type": True, "compare_server_default": True}), metadata)
        assert left == [], left


engine = sa.create_engine("postgresql://", future=True)
metadata, Author, Book = models(False)
migrate(metadata)
with orm.Session(engine) as session, session.begin():
    session.add(Author(name="Ann", books=[Book(title=f"t{i}", price=i, state="live", data={"n": i}, words=["a"]) for i in range(3)]))
metadata, Author, Book = models(True)
migrate(metadata)

with orm.Session(engine) as session, session.begin():
    try:
        with session.begin_nested():
            session.add(Book(author_id=1, title="orphan"))
        raise AssertionError("a book has no author")
    except sa.exc.IntegrityError:
        pass
    session.execute(postgresql.insert(Book).values(author_id=10, title="t1", state="live").on_conflict_do_update(
        index_elements=["author_id", "title"], index_where=Book.state == "live", set_={"price": 7}))
    book = session.query(Book).filter(Book.data["n"].as_integer() == 1, Book.words.any("a")).with_for_update().one()
    assert (book.gross, len(book.key)) == (14, 36)
    assert len(session.query(Author).options(orm.joinedload(Author.books)).with_for_update(of=Author).limit(1).one().books) == 3
    assert len(list(session.query(Book).yield_per(2))) == 3
    session.query(Author).delete()
    assert session.query(Book).count() == 0

inspector = sa.inspect(engine)
assert [e["labels"] for e in inspector.get_enums()] == [["draft", "live"]]
assert inspector.get_check_constraints("book")[0]["sqltext"] == "price >= (0)::numeric"
assert inspector.get_foreign_keys("book")[0]["options"] == {"ondelete": "CASCADE", "deferrable": True}
reflected = sa.MetaData()
reflected.reflect(engine)
reflected.drop_all(engine)
assert sa.inspect(engine).get_table_names() == []
print(f"passed: SQLAlchemy {sa.__version__}, Alembic {alembic.__version__}")

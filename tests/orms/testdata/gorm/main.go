// GORM: AutoMigrate must leave nothing to do, before and after the models change.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
)

type Author struct {
	gorm.Model
	Name  string `gorm:"size:80;unique;not null;comment:in full"`
	Books []Book `gorm:"constraint:OnDelete:CASCADE"`
}

type Tag struct {
	ID   int32
	Name string `gorm:"index:,expression:lower(name)"`
}

type Book struct {
	ID       int64
	AuthorID uint
	Title    string         `gorm:"uniqueIndex:book_live,where:state = 'live'"`
	State    string         `gorm:"type:state;default:live"`
	Price    int64          `gorm:"check:price >= 0;default:1"`
	Data     map[string]int `gorm:"type:jsonb;serializer:json;index:,type:gin"`
	Tags     []Tag          `gorm:"many2many:book_tags;constraint:OnDelete:CASCADE"`
}

type firstAuthor struct {
	gorm.Model
	Name string `gorm:"size:40"`
}

func (firstAuthor) TableName() string { return "authors" }

// changes collects the statements that are no queries.
type changes struct {
	logger.Interface
	seen []string
}

func (c *changes) Trace(_ context.Context, _ time.Time, statement func() (string, int64), _ error) {
	if sql, _ := statement(); !strings.HasPrefix(strings.TrimSpace(sql), "SELECT") && !strings.HasPrefix(sql, "COMMENT") {
		c.seen = append(c.seen, sql)
	}
}

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func same(got any, want string) {
	if fmt.Sprint(got) != want {
		log.Panicf("got %v, want %s", got, want)
	}
}

func main() {
	db, err := gorm.Open(postgres.Open(""), &gorm.Config{TranslateError: true, Logger: logger.Discard})
	must(err)
	must(db.Exec("CREATE TYPE state AS ENUM ('draft', 'live')").Error)
	must(db.AutoMigrate(&firstAuthor{}))
	must(db.Create(&firstAuthor{Name: "Old"}).Error)
	must(db.AutoMigrate(&Author{}, &Book{}))
	again := &changes{Interface: logger.Discard}
	must(db.Session(&gorm.Session{Logger: again}).AutoMigrate(&Author{}, &Book{}))
	same(again.seen, "[]")

	ann := Author{Name: "Ann", Books: []Book{{Title: "a", Data: map[string]int{"n": 1}, Tags: []Tag{{Name: "new"}}}, {Title: "b"}}}
	must(db.Transaction(func(tx *gorm.DB) error {
		must(tx.Create(&ann).Error)
		err := tx.Transaction(func(inner *gorm.DB) error { return inner.Create(&Book{AuthorID: 99}).Error })
		same(errors.Is(err, gorm.ErrForeignKeyViolated), "true")
		return tx.Model(&Book{}).Where("data @> ?", `{"n": 1}`).Update("price", gorm.Expr("price + ?", 5)).Error
	}))
	var book Book
	must(db.Clauses(clause.Locking{Strength: "UPDATE"}).Preload("Tags").First(&book).Error)
	same(book, "{1 2 a live 6 map[n:1] [{1 new}]}")
	must(db.Unscoped().Delete(&ann).Error)
	same(db.First(&Book{}).Error, "record not found")
	must(db.Migrator().DropTable("book_tags", &Tag{}, &Book{}, &Author{}))
	fmt.Println("passed: GORM")
}

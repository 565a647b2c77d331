module rushroom.invalid/peers/gohlslib

go 1.27.0

require (
	github.com/bluenviron/gohlslib/v2 v2.4.10
	github.com/bluenviron/mediacommon/v2 v2.11.0
)

require (
	github.com/abema/go-mp4 v1.8.0 // indirect
	github.com/asticode/go-astikit v0.30.0 // indirect
	github.com/asticode/go-astits v1.17.0 // indirect
	github.com/google/uuid v1.3.0 // indirect
	golang.org/x/sync v0.25.0 // indirect
)

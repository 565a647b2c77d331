// An independent Low-Latency HLS client for the browser tests, on gohlslib, the library behind MediaMTX.
//
//	gohlslib URL DIRECTORY
//
// It plays the playlist at URL until stdin is closed. gohlslib follows preload hints, which hls.js does not. After an
// error it opens URL again, as a player does. Session N writes its tracks to DIRECTORY/N.h264 (Annex B) and
// DIRECTORY/N.aac (ADTS), so that a decoder can check them, and reports its progress on stdout as JSON lines.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/bluenviron/gohlslib/v2"
	"github.com/bluenviron/gohlslib/v2/pkg/codecs"
	"github.com/bluenviron/mediacommon/v2/pkg/codecs/h264"
	"github.com/bluenviron/mediacommon/v2/pkg/codecs/mpeg4audio"
)

const (
	reopenDelay    = 500 * time.Millisecond
	reportInterval = 250 * time.Millisecond
)

// progress is one line of output. Its counts start at zero in each session.
type progress struct {
	Session     int `json:"session"`
	Parts       int `json:"parts"`
	VideoFrames int `json:"videoFrames"`
	AudioFrames int `json:"audioFrames"`
	// Samples whose timestamp is not after that of the track's previous sample, as when a part arrives twice.
	Repeated int `json:"repeated"`
	// Why the session ended. Empty while it plays, and if stdin ended it.
	Error string `json:"error,omitempty"`
}

// session is one attempt to play, from the multivariant playlist to the first error.
type session struct {
	client       *gohlslib.Client
	video, audio *os.File
	fail         context.CancelCauseFunc

	mutex    sync.Mutex
	progress progress
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: gohlslib URL DIRECTORY")
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	for number := 1; ctx.Err() == nil; number++ {
		if err := play(ctx, os.Args[1], os.Args[2], number); err != nil {
			log.Fatal(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(reopenDelay):
		}
	}
}

// play runs one session. It reports the stream's errors on stdout, and returns only local ones.
func play(parent context.Context, url, directory string, number int) (err error) {
	ctx, fail := context.WithCancelCause(parent)
	defer fail(nil)
	s := &session{fail: fail, progress: progress{Session: number}}
	prefix := filepath.Join(directory, fmt.Sprint(number))
	if s.video, err = os.Create(prefix + ".h264"); err != nil {
		return err
	}
	defer s.video.Close()
	if s.audio, err = os.Create(prefix + ".aac"); err != nil {
		return err
	}
	defer s.audio.Close()

	s.client = &gohlslib.Client{
		URI:                       url,
		OnTracks:                  s.onTracks,
		OnDownloadPrimaryPlaylist: func(string) {},
		OnDownloadStreamPlaylist:  func(string) {},
		OnDownloadSegment:         func(string) {},
		OnDownloadPart:            func(string) { s.update(func(p *progress) { p.Parts++ }) },
		OnDecodeError:             func(err error) { fail(err) },
	}
	if err = s.client.Start(); err != nil {
		return err
	}
	go func() { fail(s.client.Wait2()) }()

	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(reportInterval):
			s.update(report)
		}
	}
	s.client.Close()
	if cause := context.Cause(ctx); cause != context.Cause(parent) {
		s.update(func(p *progress) { p.Error = cause.Error() })
	}
	s.update(report)
	return nil
}

func report(p *progress) {
	if err := json.NewEncoder(os.Stdout).Encode(p); err != nil {
		log.Fatal(err)
	}
}

func (s *session) update(change func(*progress)) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	change(&s.progress)
}

func (s *session) onTracks(tracks []*gohlslib.Track) error {
	for _, track := range tracks {
		switch codec := track.Codec.(type) {
		case *codecs.H264:
			s.saveVideo(track, codec)
		case *codecs.MPEG4Audio:
			s.saveAudio(track, codec)
		default:
			return fmt.Errorf("expected H.264 or AAC, found %T", codec)
		}
	}
	if len(tracks) != 2 {
		return errors.New("expected a video track and an audio track")
	}
	return nil
}

func (s *session) saveVideo(track *gohlslib.Track, codec *codecs.H264) {
	last, started := int64(-1), false
	s.client.OnDataH26x(track, func(_, dts int64, unit [][]byte) {
		if !started {
			// gohlslib starts at the hinted part, which need not begin with a keyframe.
			if started = h264.IsRandomAccess(unit); !started {
				return
			}
			unit = append([][]byte{codec.SPS, codec.PPS}, unit...)
		}
		s.write(s.video, h264.AnnexB(unit))
		s.update(func(p *progress) { p.VideoFrames++ })
		s.checkOrder(&last, dts)
	})
}

func (s *session) saveAudio(track *gohlslib.Track, codec *codecs.MPEG4Audio) {
	last := int64(-1)
	s.client.OnDataMPEG4Audio(track, func(pts int64, units [][]byte) {
		for _, unit := range units {
			s.write(s.audio, mpeg4audio.ADTSPackets{{
				Type:          codec.Config.Type,
				SampleRate:    codec.Config.SampleRate,
				ChannelConfig: codec.Config.ChannelConfig,
				AU:            unit,
			}})
		}
		s.update(func(p *progress) { p.AudioFrames += len(units) })
		s.checkOrder(&last, pts)
	})
}

func (s *session) checkOrder(last *int64, timestamp int64) {
	if timestamp <= *last {
		s.update(func(p *progress) { p.Repeated++ })
	}
	*last = max(*last, timestamp)
}

func (s *session) write(file *os.File, sample interface{ Marshal() ([]byte, error) }) {
	bytes, err := sample.Marshal()
	if err == nil {
		_, err = file.Write(bytes)
	}
	if err != nil {
		s.fail(err)
	}
}

//! When a lane has too much to send, and how much it then leaves out.
//!
//! A lane that keeps up has sent a picture to everybody before the next one comes. By that it is judged, by how long packets stay, and
//! not by counts: what a viewer costs depends on the stream, the network and the machine. One busy second is no reason to take
//! anything from anybody; several in a row are.
//!
//! ```text
//!   late seconds    . . # # # . . . # # # # # # . . . . . . . . . . . .      most pictures took longer than `max`
//!   steps           0 0 0 0 1 1 1 1 1 1 2 2 2 3 3 3 3 ...        2 ...       three in a row: one more; ten in time: one fewer
//! ```
//!
//! With each step a viewer gets one layer less where its picture has several; while there is any, nobody new is taken. A step that
//! was taken back too early is taken back later the next time.

/// Late seconds in a row that are one step.
const LATE_ROW: u32 = 3;
/// Seconds in time, in a row, after which a step is taken back: at first, and at most.
const CALM_ROW: u32 = 10;
const CALM_ROW_MAX: u32 = 160;
/// No picture has more layers to lose.
const STEPS_MAX: u8 = 3;
/// What a second is, ms.
const WINDOW: u64 = 1_000;

/// One lane's strain.
#[derive(Clone, Copy, Debug)]
pub struct Strain {
    /// What takes longer to reach everybody is late, µs.
    max: u64,
    since: u64,
    /// Pictures of this second, or parts of them, and the late ones among them.
    seen: u32,
    late: u32,
    /// How the last seconds were, and how many of them were the same.
    was_late: bool,
    row: u32,
    steps: u8,
    /// Seconds in time that the next step back waits for, and whether the last step was one.
    patience: u32,
    eased: bool,
}

impl Strain {
    /// A lane at ease. `max`: what takes longer to reach everybody is late, µs.
    pub fn new(max: u64) -> Strain {
        Strain {
            max,
            since: 0,
            seen: 0,
            late: 0,
            was_late: false,
            row: 0,
            steps: 0,
            patience: CALM_ROW,
            eased: false,
        }
    }

    /// Layers that each viewer has to do without.
    pub fn steps(&self) -> u8 {
        self.steps
    }

    /// What had come has gone to everybody, `took` µs after it came.
    pub fn served(&mut self, took: u64) {
        self.seen += 1;
        self.late += u32::from(took > self.max);
    }

    /// It is `now`, ms. Gives the steps when they change. To be asked several times a second.
    pub fn look(&mut self, now: u64) -> Option<u8> {
        if now < self.since + WINDOW {
            return None;
        }
        let late = self.late * 2 > self.seen;
        (self.since, self.seen, self.late) = (now, 0, 0);
        self.row = if late == self.was_late { self.row + 1 } else { 1 };
        self.was_late = late;
        if late && self.row >= LATE_ROW && self.steps < STEPS_MAX {
            self.patience = if self.eased {
                (self.patience * 2).min(CALM_ROW_MAX)
            } else {
                CALM_ROW
            };
            (self.steps, self.row, self.eased) = (self.steps + 1, 0, false);
            return Some(self.steps);
        }
        if late || self.row < self.patience {
            return None;
        }
        self.row = 0;
        // Without a step left to take back, the last one was none too early.
        self.eased = self.steps > 0;
        self.steps = self.steps.checked_sub(1)?;
        Some(self.steps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::String;

    /// Each character is a second: `#` late, `.` in time, ` ` without any picture. Gives the steps after each.
    fn steps(strain: &mut Strain, seconds: &str) -> String {
        let mut seen = String::new();
        for second in seconds.chars() {
            for _ in 0..10 {
                match second {
                    '#' => strain.served(50_001),
                    '.' => strain.served(50_000),
                    _ => {}
                }
            }
            strain.look(strain.since + WINDOW);
            seen.push(char::from(b'0' + strain.steps()));
        }
        seen
    }

    #[track_caller]
    fn check(seconds: &str, expect: &str) {
        assert_eq!(steps(&mut Strain::new(50_000), seconds), expect, "{seconds}");
    }

    #[test]
    fn late_seconds_in_a_row_are_a_step_and_calm_ones_take_it_back() {
        check("..........", "0000000000");
        check("##.##.##.#", "0000000000");
        check("###", "001");
        check("############", "001112223333");
        check("###..........", "0011111111110");
        // Nobody is left: nothing is late.
        check("###          ", "0011111111110");
    }

    #[test]
    fn a_step_that_came_back_waits_longer_the_next_time() {
        let mut strain = Strain::new(50_000);
        let calm = |strain: &mut Strain| (1..).find(|_| steps(strain, ".") == "0");
        steps(&mut strain, "###");
        assert_eq!(calm(&mut strain), Some(10));
        steps(&mut strain, "###");
        assert_eq!(calm(&mut strain), Some(20));
        steps(&mut strain, "###");
        assert_eq!(calm(&mut strain), Some(40));
        // All was well for long.
        steps(&mut strain, &".".repeat(100));
        steps(&mut strain, "###");
        assert_eq!(calm(&mut strain), Some(10));
    }

    #[test]
    fn half_of_the_pictures_in_time_are_enough() {
        let mut strain = Strain::new(1_000);
        for second in 1..20 {
            for took in [10, 2_000] {
                strain.served(took);
            }
            assert_eq!(strain.look(second * WINDOW), None);
        }
    }
}

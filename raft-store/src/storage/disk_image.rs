//! Copies of a simulated disk, from which the simulator rolls a node back or clones it.

use super::simulated_disk::SimulatedDisk;
use disk::Disk as _;
use std::{io, path::Path};

impl SimulatedDisk {
    /// A crash-consistent copy, like a volume snapshot. The node may keep running.
    #[must_use]
    pub fn image(&self) -> SimulatedDisk {
        self.crash(false)
    }

    /// Like `image`, without one file.
    ///
    /// # Errors
    /// If the disk has no such file.
    pub fn image_without(&self, file: &Path) -> io::Result<SimulatedDisk> {
        let image = self.image();
        image.inner().remove(file)?;
        image.inner().complete_pending();
        Ok(image)
    }
}

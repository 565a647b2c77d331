// One boot of the virtual machine: QEMU without KVM, controlled over SSH.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { WAIT_MS, WORK, eventually, run, shell, start } from '../hosts.mjs';

const { VM_DIR } = process.env;
assert.ok(VM_DIR, 'start these tests with node/deploy/tests/vm/run');
/** QEMU forwards ports 22 and 443 of the test's loopback interface to this address. */
export const GUEST_IP = '10.0.2.15';

const KERNEL_OPTIONS = [
  'root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet cryptomgr.notests mitigations=off',
  'systemd.journald.forward_to_console=1',
  // Without periodic writeback, a power cut loses unsynced data of any age.
  'sysctl.vm.dirty_writeback_centisecs=0',
];
const QEMU = [
  ['qemu-system-x86_64', '-nodefaults', '-no-reboot'],
  ['-accel', 'tcg', '-smp', '1', '-m', '3G'],
  // A busy guest's clock counts instructions, so the node's timeouts do not depend on the speed of the emulation.
  ['-icount', 'shift=0'],
  ['-display', 'none', '-serial', 'stdio'],
  ['-kernel', `${VM_DIR}/vmlinuz`, '-append', KERNEL_OPTIONS.join(' ')],
  ['-drive', `file=${WORK}/disk.raw,format=raw,if=none,id=disk`, '-device', 'nvme,drive=disk,serial=disk'],
  ['-nic', 'user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:22-:22,hostfwd=tcp:127.0.0.1:443-:443'],
].flat();

const quote = (word) => `'${word.replaceAll("'", "'\\''")}'`;

export class Guest {
  #qemu;
  #sshArgs;

  /** Boots from the disk, and waits for SSH. The console and journal go to the artifact `deploy-vm-NAME.log`. @type {(name: string) => Promise<Guest>} */
  static async boot(name) {
    const guest = new Guest();
    guest.#qemu = start(`vm-${name}`, QEMU);
    const options = [
      'BatchMode=yes',
      'StrictHostKeyChecking=accept-new',
      `UserKnownHostsFile=${WORK}/${name}.hosts`,
      `ControlPath=${WORK}/${name}.ssh`,
    ];
    guest.#sshArgs = ['-Fnone', `-i${VM_DIR}/key`, ...options.map((option) => `-o${option}`), 'root@127.0.0.1'];
    // All commands share this connection, which ends with QEMU.
    await eventually(() => run(['ssh', '-fMN', '-oConnectTimeout=10', ...guest.#sshArgs], { stdio: 'ignore' }));
    return guest;
  }

  /** Runs a command as root, with no terminal and no input. It must succeed. Returns its stdout. @type {(command: string[]) => Promise<string>} */
  async run(command) {
    const args = ['-n', ...this.#sshArgs, command.map(quote).join(' ')];
    const { stdout } = await promisify(execFile)('ssh', args, { timeout: WAIT_MS }).catch((error) =>
      assert.fail(`${command.join(' ')}: ${error.signal ?? error.code}\n${error.stdout}${error.stderr}`),
    );
    return stdout;
  }

  /** @type {(script: string) => Promise<string>} */
  shell(script) {
    return this.run(shell(script));
  }

  /** Forwards a port of the test's loopback interface to the guest's. @type {(port: number) => void} */
  forward(port) {
    run(['ssh', '-Oforward', `-L127.0.0.1:${port}:127.0.0.1:${port}`, ...this.#sshArgs]);
  }

  /** Loses the guest's memory, including its page cache. Writes that have reached the drive survive. @returns {Promise<void>} */
  async cutPower() {
    await this.#qemu.stop('SIGKILL');
  }
}

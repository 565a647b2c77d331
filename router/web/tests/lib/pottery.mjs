// Drawings of pottery that serve as item photos and as a seller's camera, so that screenshots look like a real show.

/** `shape` is the right half of the outline, from the foot up, around x = 0. */
const POTS = {
  jar: {
    glaze: ['#fffdf6', '#e9e3d3', '#9c9482'],
    wall: ['#5a6b80', '#1f2835'],
    shape: 'L62 0L66 -18C200 -70 205 -265 78 -318L84 -346',
    top: -346,
    mouth: 84,
  },
  vase: {
    glaze: ['#d6f0e2', '#7fb5a0', '#2f5a4e'],
    wall: ['#a5714f', '#38231a'],
    shape: 'L72 0C56 -110 150 -210 142 -300C136 -362 70 -380 32 -386L30 -404L44 -422',
    top: -422,
    mouth: 44,
  },
  bowl: {
    glaze: ['#f3c58f', '#b0682f', '#4d2610'],
    wall: ['#56756c', '#182622'],
    shape: 'L60 0L64 -22C140 -48 172 -120 184 -190',
    top: -190,
    mouth: 184,
  },
};

/** An SVG of one pot on a table, whose foot is at `footY`. */
function scene(name, width, height, footY) {
  const { glaze, wall, shape, top, mouth } = POTS[name];
  const half = `M-1 0${shape}L-1 ${top}Z`;
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="${-width / 2} ${-footY} ${width} ${height}">
    <radialGradient id="wall" gradientUnits="userSpaceOnUse" cx="-50" cy="-260" r="560"><stop stop-color="${wall[0]}"/><stop offset="1" stop-color="${wall[1]}"/></radialGradient>
    <linearGradient id="table" x2="0" y2="1"><stop stop-color="#7a5538"/><stop offset="0.6" stop-color="#24170f"/></linearGradient>
    <radialGradient id="glaze" gradientUnits="userSpaceOnUse" cx="-60" cy="${top * 0.68}" r="290">
      <stop stop-color="${glaze[0]}"/><stop offset="0.45" stop-color="${glaze[1]}"/><stop offset="1" stop-color="${glaze[2]}"/></radialGradient>
    <filter id="blur" x="-1" y="-2" width="3" height="5"><feGaussianBlur stdDeviation="9"/></filter>
    <clipPath id="pot"><path d="${half}"/><path d="${half}" transform="scale(-1 1)"/><ellipse rx="61" ry="7"/></clipPath>
    <rect x="-999" y="-999" width="1998" height="999" fill="url(#wall)"/><rect x="-999" y="-56" width="1998" height="600" fill="url(#table)"/>
    <ellipse cx="34" rx="140" ry="18" opacity="0.5" filter="url(#blur)"/>
    <rect x="-250" y="-450" width="500" height="470" fill="url(#glaze)" clip-path="url(#pot)"/>
    <ellipse cy="${top}" rx="${mouth}" ry="${mouth / 7}" fill="${glaze[2]}" stroke="${glaze[0]}" stroke-width="4"/>
    <ellipse cx="-78" cy="${top * 0.66}" rx="12" ry="30" fill="#fff" opacity="0.7" filter="url(#blur)"/>
  </svg>`;
}

const dataUrl = (svg) => `data:image/svg+xml,${encodeURIComponent(svg)}`;

/** A PNG for `setInputFiles`, drawn by `page`. */
export async function photo(page, name) {
  const base64 = await page.evaluate(
    async (src) => {
      const image = Object.assign(new Image(), { src });
      await image.decode();
      const canvas = Object.assign(document.createElement('canvas'), { width: image.width, height: image.height });
      canvas.getContext('2d').drawImage(image, 0, 0);
      return canvas.toDataURL().split(',')[1];
    },
    dataUrl(scene(name, 540, 540, POTS[name].top / -2 + 275)),
  );
  return { name: `${name}.png`, mimeType: 'image/png', buffer: Buffer.from(base64, 'base64') };
}

/** Replaces the camera's video with a portrait view of the pot that `showPot` names. */
export async function installCamera(page) {
  await page.addInitScript(
    (scenes) => {
      const getUserMedia = navigator.mediaDevices.getUserMedia.bind(navigator.mediaDevices);
      // Drawing the SVG for every frame would cost more than encoding the video.
      const still = new OffscreenCanvas(540, 960);
      const onload = () => still.getContext('2d').drawImage(image, 0, 0);
      const image = Object.assign(new Image(), { src: scenes.jar, onload });
      window.showPot = (name) => {
        image.src = scenes[name];
      };
      navigator.mediaDevices.getUserMedia = async () => {
        const canvas = Object.assign(document.createElement('canvas'), { width: 540, height: 960 });
        setInterval(() => canvas.getContext('2d').drawImage(still, 0, 0), 125);
        return new MediaStream([
          ...canvas.captureStream().getTracks(),
          ...(await getUserMedia({ audio: true })).getTracks(),
        ]);
      };
    },
    Object.fromEntries(Object.keys(POTS).map((name) => [name, dataUrl(scene(name, 540, 960, 560))])),
  );
}

export const showPot = (page, name) => page.evaluate((pot) => window.showPot(pot), name);

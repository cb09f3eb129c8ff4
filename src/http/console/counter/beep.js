// @ts-check
// A low tone, unlike that of a scanner, for a cashier who is not looking at the screen.

/** @type {AudioContext | undefined} */
let audio;

/** iOS suspends the audio after a call or a locked screen, and may resume it only during a gesture. */
function resume() {
    if (audio && audio.state !== 'running') audio.resume().catch(() => {});
}

for (const gesture of ['pointerup', 'keydown']) addEventListener(gesture, resume);

export function beep() {
    // Browsers stay silent until the user has touched the page.
    if (navigator.userActivation?.hasBeenActive === false) return;
    audio ??= new AudioContext();
    resume();

    const tone = new OscillatorNode(audio, { type: 'square', frequency: 220 });
    tone.connect(new GainNode(audio, { gain: 0.1 })).connect(audio.destination);
    tone.start();
    tone.stop(audio.currentTime + 0.2);
}

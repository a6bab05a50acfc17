package browser

import (
	"encoding/base64"
	"fmt"
	"sync"
)

// jsQR installs a QR decoder on first use, and returns its source. It shares no code with the pages' encoder.
var jsQR = sync.OnceValues(func() (string, error) { return npmFile("jsqr", "1.4.0", "dist/jsQR.js") })

// scanScript decodes the part of a screenshot that an element covers. Its arguments are the PNG in base64 and the
// element's selector. Like some phones, it doesn't try inverted colors.
const scanScript = `(async (png, selector) => {
	const bytes = Uint8Array.from(atob(png), c => c.charCodeAt(0));
	const screenshot = await createImageBitmap(new Blob([bytes]));
	const context = new OffscreenCanvas(screenshot.width, screenshot.height).getContext('2d');
	context.drawImage(screenshot, 0, 0);

	const box = document.querySelector(selector).getBoundingClientRect();
	const image = context.getImageData(box.x + scrollX, box.y + scrollY, box.width, box.height);
	return jsQR(image.data, image.width, image.height, { inversionAttempts: 'dontInvert' })?.data ?? '';
})(%q, %q)`

// WantQRCode checks that the element with a CSS selector shows a QR code for the given text. It scans screenshots at
// desktop and phone sizes, so it also catches a code that is covered, cropped or badly colored.
func (b *Browser) WantQRCode(selector, want string) {
	b.t.Helper()
	script, err := jsQR()
	if err != nil {
		b.t.Fatalf("install the QR decoder: %v", err)
	}
	Eval[bool](b, script+"\n;true") // Eval needs a value

	for _, view := range views {
		b.call("Emulate", map[string]any{"Width": view.width, "Scheme": view.scheme}, nil)
		var picture []byte
		b.call("Screenshot", struct{}{}, &picture)
		got := Eval[string](b, fmt.Sprintf(scanScript, base64.StdEncoding.EncodeToString(picture), selector))
		if got != want {
			b.t.Errorf("on a %s, the QR code %q decodes to %q, want %q", view.name, selector, got, want)
		}
	}
}

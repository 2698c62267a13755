// Newer platforms have base64 built in, Node 20 has Buffer, and older browsers have only binary strings.

interface NodeBuffer {
  from(text: string, encoding: "base64"): Uint8Array;
  from(buffer: ArrayBufferLike, offset: number, length: number): { toString(encoding: "base64"): string };
}

const { Buffer: nodeBuffer } = globalThis as { Buffer?: NodeBuffer };

/** The number of arguments per call, far below the stack's limit. */
const piece = 8_192;

export function toBase64(bytes: Uint8Array): string {
  const own = (bytes as { toBase64?(): string }).toBase64?.();
  if (own !== undefined) return own;
  if (nodeBuffer) return nodeBuffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64");
  let text = "";
  for (let start = 0; start < bytes.length; start += piece) text += String.fromCharCode(...bytes.subarray(start, start + piece));
  return btoa(text);
}

export function fromBase64(text: string): Uint8Array {
  const own = (Uint8Array as { fromBase64?(text: string): Uint8Array }).fromBase64?.(text);
  if (own !== undefined) return own;
  // A copy, because small buffers share their memory.
  if (nodeBuffer) return new Uint8Array(nodeBuffer.from(text, "base64"));
  const letters = atob(text);
  const bytes = new Uint8Array(letters.length);
  for (let index = 0; index < bytes.length; index += 1) bytes[index] = letters.charCodeAt(index);
  return bytes;
}

/** version is that of package.json, which a bundle may lack. A test holds the two equal. */
export const version = "0.18.0"
